//! Marks count how often each fault and each important case occurred. A fault that never occurs
//! tests nothing, and neither does a checker that never sees its case; so a report names the marks
//! that were never hit.

/// The two kinds of marks.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum MarkKind {
    /// A fault that the simulated world caused.
    Fault,
    /// A case that should occur sometimes under a useful load.
    Case,
}

impl MarkKind {
    /// The heading of this kind in a report.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Fault => "faults:",
            Self::Case => "cases:",
        }
    }
}

macro_rules! marks {
    ($($(#[$doc:meta])* $name:ident = $kind:ident $text:literal),* $(,)?) => {
        /// A fault or case that should occur sometimes.
        #[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
        pub enum Mark { $(#[doc = $text] $name),* }

        impl Mark {
            /// All marks.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name in reports.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }

            /// Whether the mark is a fault or a case.
            pub const fn kind(self) -> MarkKind {
                match self { $(Self::$name => MarkKind::$kind),* }
            }
        }
    };
}

marks! {
    Drop = Fault "net_drop",
    Duplicate = Fault "net_duplicate",
    Replay = Fault "net_replay",
    Reorder = Fault "net_reorder",
    HeavyTail = Fault "net_heavy_tail",
    Clog = Fault "net_clog",
    BeatDrop = Fault "net_beat_drop",
    Overflow = Fault "net_queue_overflow",
    Thinned = Fault "net_only_a_quorum_is_told",
    Asymmetry = Fault "net_one_way_is_slower",
    Narrow = Fault "net_narrow_link",
    FarApart = Fault "net_servers_far_apart",
    Flap = Fault "net_flap",
    SlowReader = Fault "net_slow_reader",
    Swizzle = Fault "net_swizzle",
    Garbage = Fault "net_garbage",
    ForeignFrame = Fault "net_frame_of_another_sender",
    StrangerKnocks = Fault "net_hello_of_another_cluster",
    Partition = Fault "net_partition",
    OneWay = Fault "net_one_way",
    LeadersIsolated = Fault "net_leader_after_leader_isolated",
    CutAll = Fault "net_all_links_cut",
    BlackHole = Fault "net_black_hole",
    StaleBoot = Fault "net_frame_of_an_earlier_boot",
    LinkHint = Fault "net_link_hint",
    Crash = Fault "crash",
    CrashBetweenOutputs = Fault "crash_between_outputs",
    CrashBeforeSync = Fault "crash_before_sync",
    CrashInSync = Fault "crash_in_sync",
    CrashInSuperblock = Fault "crash_between_superblock_copies",
    CrashInOpen = Fault "crash_in_open",
    PowerCut = Fault "power_cut_on_all",
    PowerCutInGroup = Fault "power_cut_in_the_write_of_a_group",
    PowerCutOverUnsealed = Fault "power_cut_in_the_write_over_an_unsealed_tail",
    PowerCutInZeroing = Fault "power_cut_while_a_dropped_tail_is_zeroed",
    LeaderCrash = Fault "crash_of_a_leader",
    Pause = Fault "pause",
    LeaderPause = Fault "pause_of_a_leader",
    LongPause = Fault "pause_for_minutes",
    GraphWhole = Fault "graph_whole",
    GraphTriangle = Fault "graph_triangle",
    GraphQuorumLoss = Fault "graph_quorum_loss",
    GraphConstrained = Fault "graph_constrained",
    GraphChain = Fault "graph_chain",
    GraphHoward = Fault "graph_howard",
    GraphRandom = Fault "graph_random",
    GraphMute = Fault "graph_mute",
    GraphDeaf = Fault "graph_deaf",
    GraphOneWay = Fault "graph_one_way",
    GraphFlapping = Fault "graph_flapping",
    GraphSwizzle = Fault "graph_swizzle",
    GraphUnelected = Fault "graph_unelected",
    GraphShunned = Fault "graph_shunned",
    GraphBlackHole = Fault "graph_black_hole",
    GraphSlowDisk = Fault "graph_slow_disk",
    GraphHungDisk = Fault "graph_hung_disk",
    GraphLowSpace = Fault "graph_low_space",
    GraphAsked = Fault "graph_asked",
    GraphKilled = Fault "graph_killed",
    GraphStopped = Fault "graph_stopped",
    GraphCutOff = Fault "graph_cut_off",
    GraphSiteLost = Fault "graph_site_lost",
    SiteLost = Fault "site_lost",
    Adds = Fault "operator_adds_a_member",
    Removes = Fault "operator_removes_a_member",
    Replaces = Fault "operator_replaces_a_member",
    Invites = Fault "operator_invites_a_member",
    Joins = Fault "invited_server_becomes_a_member",
    Approves = Fault "operator_lets_in_who_asked",
    ArbiterChanges = Fault "operator_changes_the_role_of_the_arbiter",
    ChangesApart = Fault "operator_asks_a_server_that_is_cut_off_from_another",
    LostInChange = Fault "leader_is_lost_while_members_change",
    TwoOperators = Fault "two_operators_at_once",
    StuckLearner = Fault "learner_is_cut_off_or_down",
    Closes = Fault "operator_closes_the_zone",
    HandOverStorm = Fault "operators_want_many_leaders",
    SnapshotStorm = Fault "snapshots_one_upon_another",
    TruncateStorm = Fault "log_truncated_again_and_again",
    TinyLimits = Fault "limits_tiny",
    RestartLoop = Fault "restart_loop",
    SlowCpu = Fault "slow_cpu",
    CostlyRound = Fault "work_of_a_round_takes_a_millisecond",
    SyncBlocks = Fault "disk_sync_blocks_the_node",
    StandbyTakesOver = Fault "disk_sync_blocks_until_the_standby_takes_over",
    SyncError = Fault "disk_sync_error",
    SlowDisk = Fault "disk_slow_for_long",
    SectorLost = Fault "disk_sector_lost",
    OnlyCached = Fault "disk_sectors_of_a_dead_process_only_cached",
    SectorKept = Fault "disk_unsynced_sector_kept",
    Torn = Fault "disk_group_torn",
    SlowSync = Fault "disk_slow_sync",
    SlowPromise = Fault "disk_slow_for_a_promise",
    NameLost = Fault "disk_unsynced_name_lost",
    NameKept = Fault "disk_unsynced_name_kept",
    Undeleted = Fault "disk_removed_file_is_back",
    Wiped = Fault "disk_wiped",
    SetBack = Fault "disk_set_back",
    Damaged = Fault "disk_damaged",
    DiskLow = Fault "disk_low",
    DiskFull = Fault "disk_full",
    ChunkDropped = Fault "disk_chunk_dropped",
    CrashBeforeFolderSync = Fault "crash_between_rename_and_folder_sync",
    ChunkCorrupted = Fault "net_chunk_corrupted",
    ClockJump = Fault "clock_jump",
    ClockBack = Fault "clock_back",
    ClockFreeze = Fault "clock_stands_still",
    ClockRate = Fault "clock_out_of_spec",
    ClockDrift = Fault "clock_drift",
    ClockSuspend = Fault "clock_goes_on_in_a_suspend",
    ClockStarved = Fault "clock_ticks_come_late_and_at_once",
    ClientCrash = Fault "client_crash",
    ClientHangUp = Fault "client_hang_up",
    WaiterHangUp = Fault "client_hang_up_in_line",
    CutOffForLong = Fault "server_cut_off_for_more_than_a_minute",
    ClientDuplicate = Fault "client_duplicate",
    ClientRetry = Fault "client_retry",
    AskedEverywhere = Fault "client_asks_every_server",
    ReplyLost = Fault "client_reply_lost",
    Forged = Fault "client_forged_proof",
    RequestHeld = Fault "client_request_held_for_seconds",
    RequestHeldLong = Fault "client_request_held_for_minutes",
    AbandonedArrives = Case "held_request_arrives_after_its_client_went_on",
    LateAfterIdleTime = Case "late_request_arrives_after_an_idle_time",
    AnsweredLate = Case "answered_late",
    AnsweredStalled = Case "answered_stalled",
    LateWrite = Fault "client_late_write",
    HistoryDropped = Fault "history_batch_or_commit_dropped",
    HistoryLost = Fault "history_folder_lost",
    HistoryDamaged = Fault "history_file_damaged",
    LateWriteRefused = Case "late_write_refused",
    Granted = Case "granted",
    GrantedAfterWait = Case "granted_after_wait",
    ClaimOfMany = Case "claim_of_many_granted",
    ClaimOfManyWaited = Case "claim_of_many_granted_after_wait",
    PermitsGranted = Case "permits_granted",
    ClassicalMode = Case "classical_mode_granted",
    Resized = Case "lock_resized",
    BeyondCapacity = Case "wait_ended_beyond_the_capacity",
    HasCapacity = Case "refused_has_capacity",
    NoPermits = Case "refused_no_permits",
    GrantReplayed = Case "grant_replayed",
    Reentered = Case "entered_again",
    ReenteredFromLine = Case "entered_again_from_the_line",
    LeftOnce = Case "left_once",
    LeftAtOnce = Case "left_however_often_entered",
    NotCovered = Case "refused_not_covered",
    EntriesFull = Case "refused_too_many_entries",
    Forced = Case "taken_by_an_operator",
    WantedBack = Case "wanted_back_by_an_operator",
    ToldToGiveBack = Case "told_that_an_operator_wants_a_lock_back",
    LostAfterAll = Case "lost_what_an_operator_wanted_back",
    KeptOut = Case "kept_out_by_a_lock_delay",
    FenceChanged = Case "refused_fence_changed",
    Killed = Case "session_ended_by_an_operator",
    ToldOfKill = Case "told_that_an_operator_ended_the_session",
    ToldOfTaken = Case "keep_alive_tells_what_was_taken",
    Deadlock = Case "refused_since_it_would_wait_for_itself",
    DeadlockInLine = Case "refused_since_one_that_waits_for_it_stands_before_it",
    SearchLimit = Case "refused_since_too_many_hold_and_wait",
    HeldRefusal = Case "refused_held",
    WaitTimeout = Case "refused_wait_timeout",
    ShareHeld = Case "held_shared_by_two",
    Renewed = Case "renewed",
    RenewedForLess = Case "renewed_for_a_shorter_time",
    LeaseShortened = Case "renewal_moves_the_end_earlier",
    LeaseKept = Case "late_renewal_leaves_the_end",
    RenewedForLonger = Case "renewed_for_a_longer_time",
    Released = Case "released",
    ReleasedAlready = Case "released_already",
    HadLess = Case "converted_to_less",
    HadMore = Case "converted_to_more",
    UpgradeDeadlock = Case "refused_since_both_want_more_of_what_they_share",
    Written = Case "written_on",
    LateAtTheGate = Case "refused_since_a_later_holder_passed_the_gate",
    Detached = Case "a_session_lost_its_last_connection_to_a_server",
    VersionMoved = Case "refused_since_another_one_wrote",
    Tainted = Case "refused_since_the_lock_is_tainted",
    PrefixTainted = Case "refused_since_a_prefix_is_tainted",
    WaiterTainted = Case "taint_meets_a_waiting_claim",
    OfferTainted = Case "taint_meets_an_offer",
    TransferTainted = Case "transfer_refused_for_a_taint",
    GrantedAfterTaint = Case "granted_after_a_taint_held_it_back",
    PrefixTaintedByUser = Case "user_writes_the_taints_of_a_prefix",
    PrefixForbidden = Case "user_may_not_write_the_taints_of_a_prefix",
    PrefixWriteRefused = Case "plain_write_on_a_prefix_refused",
    Owned = Case "refused_since_the_owner_holds_the_lock",
    OwnedInQueue = Case "waiting_claim_refused_since_its_owner_holds_the_lock",
    ReleasedByOwner = Case "forgotten_grant_released_by_its_owner",
    Adopted = Case "grant_adopted",
    AdoptedLate = Case "adoption_of_an_ended_grant_refused",
    MinHoldTime = Case "lock_closed_for_a_minimum_time",
    MinHoldTimeForced = Case "minimum_time_ended_by_an_operator",
    HandedOn = Case "handed_on_to_one_who_waited",
    NotHandedOn = Case "refused_to_hand_it_on",
    WentBefore = Case "went_before_others_who_waited",
    Cancelled = Case "cancelled",
    LeaseExpired = Case "lease_expired",
    SessionOpened = Case "session_opened",
    SessionExpired = Case "session_expired",
    SessionClosed = Case "session_closed",
    SessionResumed = Case "session_resumed",
    KeptAlive = Case "kept_alive",
    CameTooLate = Case "command_came_too_late",
    PassedOver = Case "claim_passed_over_without_its_caller",
    StaticGrantUnheard = Case "static_grant_ends_unheard",
    OfferLapsed = Case "ticket_ended_without_its_caller",
    ClaimRepeatedForOffer = Case "claim_repeated_for_its_offer",
    OfferExpired = Case "offer_ended_by_the_leader",
    MaximumChanged = Case "limit_got_another_maximum",
    LimitRemoved = Case "limit_removed",
    RateFilled = Case "rate_filled",
    OfferBeyondLimit = Case "confirmation_refused_after_a_change_of_limits",
    LimitFilled = Case "limit_filled",
    Overridden = Case "override_counts_instead_of_its_limit",
    LimitOfBoth = Case "limit_counts_a_claim_and_an_item",
    Limited = Case "refused_by_a_limit",
    LimitAfterWait = Case "limits_granted_after_wait",
    LimitWithLock = Case "limits_and_a_lock_granted_after_wait",
    AllPermitsFree = Case "all_permits_free_at_the_end",
    ItemReplaced = Case "item_replaced",
    ItemAfterWait = Case "item_taken_after_wait",
    ItemDone = Case "item_done",
    AttemptFailed = Case "item_failed_and_will_be_retried",
    AttemptsUsedUp = Case "item_used_up_its_attempts",
    WorkerLost = Case "item_lost_its_worker",
    ItemRetried = Case "item_retried_by_an_operator",
    ItemDropped = Case "item_dropped_by_an_operator",
    ItemTaken = Case "refused_since_a_worker_has_the_item",
    QueueFull = Case "refused_since_the_queue_is_full",
    WorkPassedOver = Case "claim_for_limits_or_an_item_passed_over",
    AllItemsDone = Case "all_items_done_at_the_end",
    ReadAnswered = Case "read_answered",
    ReadOfHeld = Case "read_saw_a_holder",
    Verified = Case "verified",
    Foretold = Case "told_what_would_happen",
    ForetoldAndTried = Case "told_what_would_happen_and_judges_tried_it",
    Listed = Case "told_which_locks_there_are",
    ToldWhereItStands = Case "told_where_a_claim_stands",
    ToldWhatHappened = Case "told_what_happened",
    NothingHappened = Case "told_that_nothing_happened",
    HistoryCut = Case "told_that_more_happened_than_is_remembered",
    AnsweredCutOff = Case "answered_cut_off",
    AnsweredUnknown = Case "answered_unknown",
    AnsweredNoQuorum = Case "answered_no_quorum",
    AnsweredNotReady = Case "answered_not_ready",
    AnsweredBusy = Case "answered_busy",
    AnsweredDiskFull = Case "answered_disk_full",
    UserRefused = Case "user_refused",
    RightUnknownAtServer = Case "request_at_a_server_that_lacks_its_key_or_right",
    QuotaRefused = Case "refused_quota",
    SessionBusy = Case "refused_session_busy",
    NotHeld = Case "refused_not_held",
    RetriedAfterTheEnd = Case "refused_since_what_it_got_has_ended",
    NotLeased = Case "refused_not_leased",
    NoSuchTicket = Case "refused_no_such_ticket",
    NoSuchSession = Case "refused_no_such_session",
    Entered = Case "refused_since_it_was_entered_again",
    Converting = Case "refused_since_it_is_being_converted",
    Revoked = Case "refused_since_an_operator_wants_it_back",
    IdentifierInUse = Case "refused_identifier_in_use",
    Forgotten = Case "refused_since_its_answer_was_confirmed",
    ZoneClosed = Case "refused_since_the_zone_is_closed",
    TurnedAway = Case "turned_away_from_the_line_of_a_frozen_zone",
    BadProofRefused = Case "bad_proof_refused",
    Election = Case "election",
    ClockOff = Case "alarm_about_a_clock",
    Epoch = Case "epoch_begins",
    ShrunkToOne = Case "cluster_shrinks_to_one",
    GrownToFive = Case "cluster_grows_to_five",
    // At the end of a run only a majority is healed, and the other servers stay down.
    MinorityStaysAway = Case "minority_stays_away_while_members_change",
    RemovedHalted = Case "removed_member_that_is_told_has_halted",
    UninvitedRefused = Case "uninvited_secret_is_refused",
    Removed = Case "removed_member_stops",
    DamageNoticed = Case "damage_is_noticed",
    RevertNoticed = Case "leader_notices_a_disk_that_went_back",
    RevertAfterTwoStarts = Case "disk_that_went_back_first_reports_after_two_starts",
    RevertedStartsAgain = Case "disk_that_went_back_reports_again_after_a_restart",
    LostRefused = Case "server_that_lost_its_disk_is_refused",
    FounderRefused = Case "empty_disk_may_not_found_again",
    RemovedRefused = Case "removed_member_is_refused",
    RoleChanged = Case "member_starts_again_in_another_role",
    BecameWitness = Case "voter_keeps_no_locks_any_more",
    BecameVoter = Case "quorum_only_server_gets_the_locks",
    PromotedLeads = Case "leader_that_only_voted_once",
    OpaqueTaken = Case "quorum_only_server_keeps_a_peers_snapshot",
    OpaqueServed = Case "quorum_only_server_gives_its_snapshot",
    HandingOver = Case "leader_hands_over",
    Relocated = Case "leader_moves_to_its_place",
    TakenBack = Case "operator_takes_a_wish_back",
    WishesCameTrue = Case "all_wishes_came_true",
    HandsOverDrained = Case "leader_that_drains_hands_over",
    LeadsDrained = Case "one_that_drains_leads",
    KeepsLeading = Case "leader_was_not_relieved",
    TwoLeaders = Case "two_servers_think_they_lead",
    Reproposed = Case "value_proposed_again_by_a_later_leader",
    Loaded = Case "entries_loaded_from_the_log",
    Configured = Case "config_changed",
    ConfigMoved = Case "config_change_came_late",
    ConfiguredAgain = Case "config_change_told_again",
    CaughtUp = Case "follower_caught_up",
    RoomAgain = Case "full_disk_has_room_again",
    SnapshotMade = Case "snapshot_finished",
    SnapshotGivenUp = Case "snapshot_given_up",
    SnapshotLate = Case "snapshot_tried_again_and_kept",
    Truncated = Case "log_truncated",
    Restored = Case "restarted_from_a_snapshot",
    Installed = Case "snapshot_of_a_peer_installed",
    InstalledWithWork = Case "snapshot_with_unfinished_work_installed",
    RestoredInQueue = Case "state_restored_while_a_queue_is_deferred",
    RestoredInSessionEnd = Case "state_restored_while_a_session_is_removed",
    RestoredInReview = Case "state_restored_while_a_limit_is_reviewed",
    RestoredInTaintReview = Case "state_restored_while_taints_are_reviewed",
    RestoredInRecheck = Case "state_restored_while_claims_are_rechecked",
    OfferedWhileLeading = Case "snapshot_offered_to_a_leader",
    SnapshotPinned = Case "snapshot_kept_for_who_fetches_it",
    TransferResumed = Case "snapshot_fetched_from_two_peers",
    BadSnapshot = Case "bad_snapshot_refused",
    HistoryFilled = Case "history_gap_filled",
    HistoryIncomplete = Case "history_answer_incomplete",
    HistoryComplete = Case "history_answer_complete",
    HistorySurvived = Case "history_answer_complete_after_a_crash",
    HistoryFromPeer = Case "history_answer_complete_in_a_filled_gap",
    MoveFromHome = Case "zones_moved_from_home",
    MoveFromGroup = Case "zones_moved_from_another_group",
    MoveAborted = Case "move_aborted",
    MoveCopyDiscarded = Case "copy_of_an_aborted_move_discarded",
    MoveCommittedLate = Case "move_committed_just_before_its_abort",
    MoveCopyLate = Case "copy_stored_after_its_move_has_ended",
    MoveReportRepeated = Fault "report_repeated_in_a_later_move",
    MoveCancelled = Case "move_cancelled",
    MoveOfDefault = Case "zone_default_moved",
    MoveOfWholeSnapshot = Case "move_before_all_groups_are_upgraded",
    MoveOfferReplaced = Case "offer_of_a_move_replaced",
    MoveToClosedPort = Fault "move_planned_to_a_server_with_a_closed_port",
    MoveToDistantGroup = Fault "zones_moved_to_a_distant_group",
    MoveChunkDamaged = Fault "chunk_of_a_move_damaged",
    FounderDiskFailed = Fault "disk_of_a_founder_failed",
    GroupCallWithOldKey = Fault "call_between_groups_with_an_old_key",
    GroupDateJumped = Fault "date_of_all_groups_jumped",
    GroupCopyConfirmed = Case "change_confirmed_by_all_groups",
    OldServerStopped = Case "server_of_a_replaced_group_stopped",
    MovesCompete = Fault "move_planned_while_another_runs",
    RenewalInPause = Case "renewal_at_a_server_that_lacks_the_pause",
    ClaimAfterPause = Case "claim_in_the_first_entry_that_the_copy_lacks",
    FounderLost = Fault "founder_lost_after_the_commit",
    ReplacedInMove = Fault "member_replaced_during_a_move",
    BothSidesLost = Fault "source_and_target_lost",
    PauseRestored = Fault "backup_of_a_pause_restored",
    MovedZonesRestored = Fault "backup_with_moved_zones_restored",
    HomeLostBeforeCopy = Fault "home_lost_before_a_restored_group_has_its_copy",
    HomeRestored = Fault "home_lost_and_restored",
    GroupRestored = Fault "group_lost_and_restored",
    GroupForgotten = Fault "group_forgotten",
    Nacked = Case "nacked",
    Outranked = Case "leader_told_of_a_higher_promise",
    Recovered = Case "recovered_undecided_entries",
    RecoveredTorn = Case "recovered_a_torn_tail",
    DigestsCompared = Case "servers_compare_their_states",
    Linearizable = Case "calls_put_in_one_order",
    FullyHealed = Case "liveness_phase_ended",
}

/// How often each mark was hit.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Marks {
    hits: Vec<u64>,
}

impl Default for Marks {
    fn default() -> Self {
        Self {
            hits: vec![0; Mark::ALL.len()],
        }
    }
}

impl Marks {
    /// Counts a mark.
    pub fn hit(&mut self, mark: Mark) {
        self.hits[mark as usize] += 1;
    }

    /// Counts a mark if `condition` holds.
    pub fn hit_if(&mut self, condition: bool, mark: Mark) {
        if condition {
            self.hit(mark);
        }
    }

    /// How often a mark was hit.
    pub fn count(&self, mark: Mark) -> u64 {
        self.hits[mark as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (mine, theirs) in self.hits.iter_mut().zip(&other.hits) {
            *mine += theirs;
        }
    }

    /// The marks that were never hit.
    pub fn never_hit(&self) -> impl Iterator<Item = Mark> + '_ {
        Mark::ALL
            .iter()
            .copied()
            .filter(|mark| self.count(*mark) == 0)
    }
}
