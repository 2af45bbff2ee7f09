//! Records changes of limits and of the shared configuration.

use crate::base::ids::ZoneId;
use crate::machine::Machine;
use crate::protocol::command::{Command, Operation};
use crate::protocol::history_record::{HistoryEvent, HistoryRecord};
use alloc::format;
use alloc::string::String;

impl Machine {
    /// Records a command that has set or removed a limit.
    pub(in crate::machine) fn record_limit_change(&mut self, command: &Command) {
        let text =
            |max: Option<u32>| max.map_or_else(|| String::from("none"), |max| format!("{max}"));
        let summary = if let Operation::SetLimit { name, group, max } = &command.operation {
            format!("set {name} on {{{group}}}: max {}", text(*max))
        } else if let Operation::SetRateLimit {
            name,
            group,
            max,
            period_ms,
        } = &command.operation
        {
            format!(
                "set {name} on {{{group}}}: max {} per {period_ms} ms",
                text(*max)
            )
        } else if let Operation::RemoveLimit { name } = &command.operation {
            format!("remove {name}")
        } else {
            return;
        };
        let names = [&*command.principal, &[]];
        self.record_change(command.zone, HistoryEvent::LimitChanged, names, &summary);
    }

    /// Records the latest change of the configuration, in the history of the default zone. It stays in this
    /// group when that zone moves.
    pub(in crate::machine) fn record_config_change(&mut self, user: &[u8]) {
        let Some(last) = self.shared.history().next_back() else {
            return;
        };
        let summary = last.change.summary();
        let by = last.by.clone();
        let names = [user, by.as_bytes()];
        self.record_change(ZoneId::default(), HistoryEvent::Configured, names, &summary);
    }

    fn record_change(
        &mut self,
        zone: ZoneId,
        event: HistoryEvent,
        [user, by]: [&[u8]; 2],
        summary: &str,
    ) {
        self.with_history_recorder(|machine, recorder| {
            let record = || {
                Some(HistoryRecord {
                    user,
                    by,
                    reason: summary.as_bytes(),
                    ..machine.new_history_record(event)?
                })
            };
            recorder.push_unconditionally(zone, machine, record);
        });
    }
}
