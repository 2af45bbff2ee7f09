//! Changes of members by operators.

use super::event_queue::Event;
use super::{Phase, World};
use crate::Nanos;
use crate::run::coverage::Mark;
use crate::scenario::{Fault, MS};
use crate::server::{index_of, member_entry, node_id};
use crate::workload::membership_operator;
use tenure_core::base::ids::NodeId;
use tenure_core::config::{Change, Member, PlannedRole, Role, SharedConfig};
use tenure_core::machine::StateScope;

/// How often a new server checks whether it is a member.
const JOIN_EVERY: Nanos = 100 * MS;

impl World {
    /// A running member for the operator's request; the first server if none runs.
    pub(super) fn server_for_operator(&mut self, shared: &SharedConfig) -> usize {
        let members = shared.members().iter();
        let members = members.map(|member| index_of(member.node));
        let runs = members.filter(|index| self.servers[*index].process_ref().is_some());
        let runs: Vec<usize> = runs.collect();
        if runs.is_empty() {
            return 0;
        }
        runs[self.nemesis.index(runs.len())]
    }

    /// Asks a server for a change of members.
    pub(super) fn change_members(&mut self, fault: Fault) {
        let shared = self.checkers.replay.shared_config().clone();
        if fault == Fault::StuckLearner {
            return self.cut_off_learner(&shared);
        }
        let Some(change) = self.choose_member_change(&shared, fault) else {
            return;
        };
        if self.plan.bad_clock.is_some() && could_leave_one_voting_clock(&shared, &change) {
            return; // with fewer than two clocks no server could notice the wrong one
        }
        let server = self.server_for_operator(&shared);
        let mut servers = 0..self.servers.len();
        let is_cut = servers.any(|to| !self.net.is_link_open(server, to));
        self.marks.hit_if(is_cut, Mark::ChangesApart);
        self.request_config_change(server, &shared, change);
        // Another operator, who saw the same configuration, asks another server at the same time.
        // One of the changes is late.
        if self.nemesis.chance(200_000)
            && let Some(other) = self.choose_member_change(&shared, fault)
            && self.plan.bad_clock.is_none()
        {
            self.marks.hit(Mark::TwoOperators);
            let target = self.server_for_operator(&shared);
            self.request_config_change(target, &shared, other);
        }
    }

    /// An operator, who has seen `shared`, asks a server for a change of it.
    pub(super) fn request_config_change(
        &mut self,
        index: usize,
        shared: &SharedConfig,
        change: Change,
    ) {
        self.admin_requests += 1;
        self.push_input_if_running(
            index,
            membership_operator::config_change_request(shared, change, self.admin_requests),
        );
    }

    /// Disconnects an observer that is to become a voter. No other server may wait for it.
    fn cut_off_learner(&mut self, shared: &SharedConfig) {
        let mut members = shared.members().iter();
        let learns = |member: &&Member| matches!(member.next, Some(PlannedRole::Become(_)));
        if let Some(learner) = members.find(learns) {
            self.isolate_server(index_of(learner.node));
        }
    }

    /// Marks a failure during a change of members: the leader, or an observer that is to become a
    /// voter, is down or disconnected.
    pub(super) fn mark_member_change_fault(&mut self, index: usize) {
        let shared = self.checkers.replay.shared_config();
        let is_leader = !shared.has_no_planned_change() && self.servers[index].is_leader();
        self.marks.hit_if(is_leader, Mark::LostInChange);
        let member = shared.member(node_id(index));
        let learns = member.is_some_and(|member| {
            let is_to_vote = matches!(member.next, Some(PlannedRole::Become(_)));
            is_to_vote && member.role == Role::Observer
        });
        self.marks.hit_if(learns, Mark::StuckLearner);
    }

    fn choose_member_change(&mut self, shared: &SharedConfig, fault: Fault) -> Option<Change> {
        let members = shared.members();
        let any: NodeId = members[self.nemesis.index(members.len())].node;
        let voters = if fault == Fault::ChangeRole { 5 } else { 7 };
        let role = match self.nemesis.below(10) {
            roll if roll < voters => Role::Voter,
            0..8 => Role::QuorumOnly,
            _ => Role::Observer,
        };
        let fresh = index_of(shared.highest_node_id()) + 1;
        let fresh = (fresh < self.servers.len()).then(|| Member {
            role,
            ..member_entry(fresh, self.plan.host.located)
        });
        match fault {
            Fault::AddMember => fresh.map(Change::Add),
            Fault::ReplaceMember => {
                let old = self.member_with_lost_disk(shared).unwrap_or(any);
                fresh.map(|new| Change::Replace { old, new })
            }
            Fault::ChangeRole => Some(Change::Role { node: any, role }),
            Fault::Invite => self.choose_invitation_step(shared, fresh),
            Fault::Drain => Some(self.choose_drain_change(shared, any)),
            // If no change is left to cancel, this makes one for the next time.
            Fault::TakeBack => {
                let back = self.choose_change_to_cancel(shared);
                back.or(Some(Change::Role { node: any, role }))
            }
            _ => Some(Change::Remove { node: any }),
        }
    }

    /// A member that lost its disk. It is replaced first.
    fn member_with_lost_disk(&self, shared: &SharedConfig) -> Option<NodeId> {
        let mut nodes = shared.members().iter().map(|member| member.node);
        nodes.find(|node| self.servers[index_of(*node)].has_lost_data())
    }

    /// Drains a member, or ends that. Fewer than half of the members drain at once, because clients
    /// try any server and must find one that serves.
    fn choose_drain_change(&mut self, shared: &SharedConfig, any: NodeId) -> Change {
        let members = shared.members().iter().map(|member| member.node);
        let drained: Vec<NodeId> = members.filter(|node| shared.is_draining(*node)).collect();
        let is_enough = drained.len() >= shared.members().len().saturating_sub(1) / 2;
        let node = match drained.first() {
            Some(node) if is_enough => *node,
            Some(_) | None => any,
        };
        Change::Drain {
            node,
            drains: !is_enough && !shared.is_draining(node),
        }
    }

    /// The next step of an invitation: approves a server that asked, lets an invited server ask
    /// (sometimes with a wrong secret), or invites one.
    fn choose_invitation_step(
        &mut self,
        shared: &SharedConfig,
        fresh: Option<Member>,
    ) -> Option<Change> {
        let is_requesting = |member: &&Member| matches!(member.next, Some(PlannedRole::Ask(_)));
        if let Some(applicant) = shared.members().iter().find(is_requesting) {
            return Some(Change::Approve {
                node: applicant.node,
            });
        }
        let wrong = self.nemesis.chance(200_000).then_some([0; 32]);
        let invite_hash = shared.invites().first().map(|invite| invite.secret_hash);
        if let Some(secret_hash) = invite_hash {
            let secret_hash = wrong.unwrap_or(secret_hash);
            let join = |member| Change::Join {
                secret_hash,
                member,
            };
            return fresh.map(join);
        }
        let mut secret_hash = [1; 32];
        secret_hash[..8].copy_from_slice(&self.now.to_le_bytes());
        Some(Change::Invite {
            secret_hash,
            role: Role::Voter,
            approve: self.nemesis.chance(700_000),
            ttl_ms: self.nemesis.log_uniform(500, 60_000),
        })
    }

    /// Cancels the planned change of a member, if there is one.
    fn choose_change_to_cancel(&mut self, shared: &SharedConfig) -> Option<Change> {
        let mut waiting = shared
            .members()
            .iter()
            .filter(|member| member.next.is_some());
        let member = waiting.next()?;
        self.marks.hit(Mark::TakenBack);
        Some(Change::Role {
            node: member.node,
            role: member.role,
        })
    }

    /// A new server starts once it is a member, and then knows the others. Returns whether it has
    /// started before or starts now.
    pub(super) fn start_new_member(&mut self, index: usize) -> bool {
        let is_first = self.servers[index].joined.is_none();
        if is_first && self.is_member(index) {
            self.servers[index].joined = Some(self.checkers.replay.shared_config().clone());
            if self.phase != Phase::Safety {
                self.healthy.push(index); // it had no faults yet
            }
        }
        let has_joined = self.servers[index].joined.is_some();
        if !has_joined {
            let later = self.now + JOIN_EVERY;
            self.queue.push(later, Event::PowerOn { server: index });
        }
        has_joined
    }

    /// A server reports that it was removed, and stops. Checks that it was.
    pub(super) fn on_server_removed(&mut self, index: usize) {
        self.checkers.replay_chosen_entries(&mut self.marks);
        let shared = self.checkers.replay.shared_config();
        let mut known = shared.members().iter().chain(shared.leaving_members());
        let is_member = known.any(|member| index_of(member.node) == index);
        let errors = &mut self.checkers.errors;
        errors.check(!is_member, "only a removed member stops", || {
            format!("server {}", index + 1)
        });
        self.marks.hit(Mark::Removed);
        self.servers[index].is_removed = true;
        self.healthy.retain(|other| *other != index);
        self.crash_server(index, Mark::Crash);
    }

    /// Whether a server is a member and serves clients.
    pub(super) fn is_serving_clients(&self, index: usize) -> bool {
        let member = self.checkers.replay.shared_config().member(node_id(index));
        member.is_some_and(|member| member.is_in() && member.role != Role::QuorumOnly)
    }

    /// A server reports that its role changed. It restarts at once.
    pub(super) fn on_role_changed(&mut self, index: usize) {
        self.checkers.replay_chosen_entries(&mut self.marks);
        let Some(process) = self.servers[index].process_ref() else {
            return;
        };
        let was = process.node.view().machine.scope();
        self.marks.hit(match was {
            StateScope::Full => Mark::BecameWitness,
            StateScope::Witness => Mark::BecameVoter,
        });
        // The restart added two to the number of its start. If the number is higher, the server was
        // down in between, and its role may have changed then.
        let start = self.servers[index].start;
        let before = self.servers[index].former_scope.replace((was, start));
        let is_same = before.is_some_and(|(form, at)| form == was && at + 2 == start);
        let errors = &mut self.checkers.errors;
        errors.check(!is_same, "another role is another start", || {
            format!("server {} was {was:?} twice", index + 1)
        });
        self.crash_server(index, Mark::RoleChanged);
        self.queue
            .push(self.now + MS, Event::PowerOn { server: index });
    }

    /// Whether a server is an approved member, in any role.
    pub(super) fn is_member(&self, index: usize) -> bool {
        let members = self.checkers.replay.shared_config().members().iter();
        let members = members.filter(|member| member.is_in());
        members
            .map(|member| index_of(member.node))
            .any(|member| member == index)
    }
}

/// Whether this change could leave fewer than two voters whose clocks count, together with the
/// changes in progress.
fn could_leave_one_voting_clock(shared: &SharedConfig, change: &Change) -> bool {
    let is_less = match change {
        Change::Remove { .. } => true,
        Change::Role { role, .. } => *role == Role::Observer,
        _ => false,
    };
    let stays =
        |member: &&Member| member.is_in() && member.role != Role::Observer && member.next.is_none();
    is_less && shared.members().iter().filter(stays).count() <= 2
}
