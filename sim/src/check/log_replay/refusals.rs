//! Refusals have a valid reason.

use super::super::Violations;
use super::{LogReplay, PendingClaim};
use crate::run::coverage::{Mark, Marks};
use tenure_core::base::ids::TicketId;
use tenure_core::base::limits::DEDUPE_MAX;
use tenure_core::machine::Limits;
use tenure_core::protocol::answer::{Blocker, Refusal, Table};
use tenure_core::protocol::command::{Acquire, Command, Convert, Operation};

impl LogReplay {
    pub(super) fn on_refused(
        &mut self,
        command: &Command,
        refusal: &Refusal,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        match refusal {
            Refusal::Held { by } => self.on_held_refusal(command, by, errors, marks),
            Refusal::WaitTimeout { .. } => marks.hit(Mark::WaitTimeout),
            Refusal::Quota { what: table } => {
                self.check_table_full_refusal(command, *table, errors, marks)
            }
            Refusal::UserFull(_) | Refusal::MetadataFull { .. } | Refusal::RestoreFreeze { .. } => {
                errors.record("no refusal without its reason", format!("{refusal:?}"));
            }
            Refusal::ZoneClosed => self.check_zone_closed_refusal(command, errors, marks),
            Refusal::HasCapacity { .. }
            | Refusal::NotCovered { .. }
            | Refusal::FenceChanged { .. }
            | Refusal::Deadlock { .. }
            | Refusal::Owned { .. } => self.check_conflict_refusal(command, refusal, errors, marks),
            Refusal::NoPermits => marks.hit(Mark::NoPermits),
            Refusal::Tainted { .. }
            | Refusal::Invalid { .. }
            | Refusal::VersionMoved { .. }
            | Refusal::FenceBehind { .. } => {
                self.check_metadata_refusal(command, refusal, errors, marks);
            }
            Refusal::UpgradeDeadlock { by } => {
                self.check_upgrade_refusal(command, by, errors, marks)
            }
            Refusal::SearchLimit => marks.hit(Mark::SearchLimit),
            Refusal::SessionBusy => marks.hit(Mark::SessionBusy),
            Refusal::NotHeld if matches!(command.operation, Operation::Adopt { .. }) => {
                marks.hit(Mark::AdoptedLate)
            }
            Refusal::NotHeld => marks.hit(Mark::NotHeld),
            Refusal::Over => marks.hit(Mark::RetriedAfterTheEnd),
            Refusal::NotLeased => marks.hit(Mark::NotLeased),
            Refusal::NoSuchTicket | Refusal::TicketHasLimits => marks.hit(Mark::NoSuchTicket),
            Refusal::NoSuchSession => marks.hit(Mark::NoSuchSession),
            Refusal::Entered { .. } => marks.hit(Mark::Entered),
            Refusal::Converting => marks.hit(Mark::Converting),
            Refusal::Revoked => marks.hit(Mark::Revoked),
            Refusal::IdentifierInUse => marks.hit(Mark::IdentifierInUse),
            Refusal::Forgotten => marks.hit(Mark::Forgotten),
            Refusal::Outdated => marks.hit(Mark::CameTooLate),
            Refusal::Limited { .. }
            | Refusal::NoSuchLimit
            | Refusal::LimitNotApplicable { .. }
            | Refusal::GroupInUse { .. }
            | Refusal::OtherGroup
            | Refusal::NoItem
            | Refusal::NoSuchItem
            | Refusal::ItemTaken => self.on_limit_or_item_refused(command, refusal, errors, marks),
            Refusal::Cancelled
            | Refusal::RequestIdReused
            | Refusal::SessionGone
            | Refusal::SessionKilled
            | Refusal::ConfigMoved { .. }
            | Refusal::ConfigUnfit { .. } => {}
        }
    }

    pub(super) fn on_waiter_refused(
        &mut self,
        ticket: TicketId,
        claim: &PendingClaim,
        refusal: &Refusal,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        // A retry gets the same refusal from memory.
        self.dedup.is_first_refusal(&claim.command);
        match refusal {
            Refusal::Owned { by } => {
                marks.hit(Mark::OwnedInQueue);
                if self.queue_order.awaits_offer(ticket) && !self.has_met_taint(ticket) {
                    self.owners.on_waiter_refused(claim, by);
                }
                self.on_owned_refusal(&claim.command, by, errors, marks);
            }
            Refusal::Tainted { .. } => {
                marks.hit(Mark::WaiterRefusedForTaint);
                self.check_taint_refuses_waiter(claim, errors);
            }
            _ => self.check_reentry_refusal(&claim.command, refusal, errors, marks),
        }
    }

    /// Checks a refusal that follows from other grants or claims, unless it is repeated from memory.
    fn check_conflict_refusal(
        &mut self,
        command: &Command,
        refusal: &Refusal,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        if !self.dedup.is_first_refusal(command) {
            return;
        }
        match refusal {
            Refusal::HasCapacity { capacity } => {
                marks.hit(Mark::HasCapacity);
                self.check_refused_capacity(command, *capacity, errors);
            }
            Refusal::FenceChanged { by } => {
                self.check_grant_changed_refusal(command, by, errors, marks)
            }
            Refusal::Deadlock { by } => self.check_deadlock_refusal(command, by, errors, marks),
            Refusal::Owned { by } if by.is_empty() => {
                self.check_repeated_booking(command, errors, marks)
            }
            Refusal::Owned { by } => {
                self.check_owner_leaves_too_few(command, by, errors);
                self.on_owned_refusal(command, by, errors, marks);
            }
            _ => self.check_reentry_refusal(command, refusal, errors, marks),
        }
    }

    fn on_held_refusal(
        &mut self,
        command: &Command,
        by: &[Blocker],
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::HeldRefusal);
        marks.hit_if(by.iter().any(|one| one.delay_ms.is_some()), Mark::KeptOut);
        if let Operation::Acquire(acquire) = &command.operation
            && self.dedup.is_first_refusal(command)
        {
            self.check_no_self_wait(command, acquire, errors);
        }
    }

    /// A command was refused because a table is full.
    fn check_table_full_refusal(
        &mut self,
        command: &Command,
        table: Table,
        errors: &mut Violations,
        marks: &mut Marks,
    ) {
        marks.hit(Mark::QuotaRefused);
        marks.hit_if(table == Table::Entries, Mark::EntriesFull);
        marks.hit_if(table == Table::QueueItems, Mark::QueueFull);
        let stands = !self.dedup.is_first_refusal(command) || self.is_table_full(command, table);
        errors.check(stands, "no refusal without its reason", || {
            format!("{table} are not full")
        });
    }

    /// Checks that a lock of the command has this capacity.
    fn check_refused_capacity(&self, command: &Command, capacity: u32, errors: &mut Violations) {
        let is_valid = match &command.operation {
            Operation::Acquire(Acquire { parts, .. })
            | Operation::Convert(Convert { parts, .. }) => {
                self.locks.has_capacity(command.zone, parts, capacity)
            }
            _ => false,
        };
        errors.check(is_valid, "no refusal without its reason", || {
            format!("{command:?}: no lock of it has a capacity of {capacity}")
        });
    }

    /// Whether a table is full, by the checkers' own counts. They count neither remembered answers nor
    /// the counters of limits: if their table is tiny, a refusal for too many of them is believed.
    fn is_table_full(&self, command: &Command, table: Table) -> bool {
        let limits = &self.limits;
        let waiting = self.queue_order.entry_count();
        let more = match &command.operation {
            Operation::Acquire(acquire) => acquire.parts.count(),
            _ => 1,
        };
        match table {
            Table::Locks if self.has_work => limits.locks < Limits::default().locks,
            Table::Tickets if self.has_work => limits.tickets < Limits::default().tickets,
            Table::Locks => {
                let held = self.locks.occupied_lock_count() + self.locks.pending_cleanup_count();
                held + waiting + more > limits.locks
            }
            Table::Tickets => waiting + more > limits.tickets,
            Table::Sessions => self.locks.session_count() >= limits.sessions,
            Table::Answers => limits.answers < DEDUPE_MAX,
            Table::QueueItems => match &command.operation {
                Operation::Push { channel, .. } => {
                    self.items.item_count_bound(channel.queue()) >= limits.queue_items
                }
                _ => false,
            },
            Table::Zones
            | Table::Cards
            | Table::Rules
            | Table::Applying
            | Table::QueueBytes
            | Table::ItemBytes
            | Table::TaintedPrefixes
            | Table::Tags
            | Table::Selectors => false,
            Table::Taken => match &command.operation {
                Operation::Force(force) => {
                    let taken = self
                        .locks
                        .forced_count_in_session(command.zone, force.fence);
                    taken.is_some_and(|taken| taken >= limits.taken)
                }
                _ => false,
            },
            Table::Entries => match (self.reentered_grant(command), &command.operation) {
                (Some(live), Operation::Acquire(_)) => live.entered >= limits.entries,
                (Some(_) | None, _) => false,
            },
        }
    }
}
