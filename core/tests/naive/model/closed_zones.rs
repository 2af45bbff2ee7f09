//! Zones that an operator closes for a while, and the changes of the configuration that do so.

use super::Model;
use super::claims::reported_or_first;
use tenure_core::config::Change;
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::Configure;

impl Model {
    /// Makes a change once, if it follows the version that its author saw last. The name of the new
    /// version is not promised.
    pub(super) fn configure(
        &mut self,
        configure: &Configure,
        is_late: bool,
        reported: Option<&Answer>,
    ) -> Answer {
        if let Some((_, config_version)) = self.changes.iter().find(|(made, _)| made == configure) {
            return Answer::Configured {
                config_version: *config_version,
            };
        }
        let mut reasons = Vec::new();
        if is_late {
            reasons.push(Answer::Refused(Refusal::Outdated));
        }
        if let Some((_, now)) = self.changes.last()
            && now.change != configure.expect
        {
            reasons.push(Answer::Refused(Refusal::ConfigMoved { now: *now }));
        }
        if let Some(answer) = reported_or_first(&reasons, reported) {
            return answer;
        }
        let (Some(Answer::Configured { config_version }), Change::Access { access, .. }) =
            (reported, &configure.change)
        else {
            panic!("a change that fits is made, and only zones are closed: {reported:?}");
        };
        self.changes.push((configure.clone(), *config_version));
        // The first zone is the one that has its name from the beginning.
        self.zones[0].access = *access;
        Answer::Configured {
            config_version: *config_version,
        }
    }
}
