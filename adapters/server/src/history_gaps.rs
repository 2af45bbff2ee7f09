//! Copies what this server's history lacks from the other servers, in the background.
//!
//! It uses their HTTP ports, so that the copy never competes with the messages of consensus. The events
//! from before a move come from the servers of its source.

use prometheus::{IntGaugeVec, Opts, Registry};
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_core::base::ids::{Slot, ZoneId};
use tenure_core::config::{Config, Role, SharedConfig};
use tenure_core::protocol::history_record::{LogPoint, LogSpan};
use tenure_core::wire::groups::{GroupMessage, GroupRequest};
use tenure_history::{Extract, History, Unavailable};
use tenure_host::PublishedConfig;
use tenure_host::metrics::{VALID, register};
use tenure_http::client::groups::GroupNetwork;
use tenure_http::client::{Download, HttpRequest};
use tenure_rt::net::Dialer;
use tenure_rt::{clock, select};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Another group may be far away, and all new servers copy over the same link.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);
/// The first and the longest pause while gaps remain. It doubles after each attempt without success.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// The longest pause while a server that may have the events does not answer.
const UNANSWERED_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Fills the gaps of a history.
pub(crate) struct GapFiller {
    history: History,
    config: PublishedConfig,
    dialer: Dialer,
    groups: GroupNetwork,
    gaps: IntGaugeVec,
}

/// The result of asking for a gap. Of several, the highest counts.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum CopyOutcome {
    /// No server has anything that this one can use.
    Lost,
    Unanswered,
    /// At least a part was copied.
    Copied,
}

/// A server that may have missing events.
#[derive(Clone, Copy)]
enum HistoryServer<'a> {
    Member {
        http: &'a str,
    },
    /// A server of a group from which the zones have moved. Its log is another one after `last_shared`.
    Source {
        http: &'a str,
        last_shared: Slot,
    },
}

impl<'a> HistoryServer<'a> {
    fn list(config: &'a Config) -> Vec<Self> {
        let shared = config.shared();
        let directory = config.shared().directory();
        let members = shared.members().iter().chain(shared.leaving_members());
        let members =
            members.filter(|member| member.node != config.me() && member.role != Role::QuorumOnly);
        let mut all = Vec::from_iter(members.map(|member| Self::Member { http: &member.http }));
        // A source may have given a zone away before it had copied all of it.
        for &(source, last_shared) in directory.origins().iter().rev() {
            let servers = directory.servers_of(source).iter();
            all.extend(servers.map(|server| Self::Source {
                http: &server.http,
                last_shared,
            }));
        }
        all
    }

    /// The entries of `gap` that this server may be asked for, if there are any.
    fn part_of(self, mut gap: LogSpan) -> Option<LogSpan> {
        if let Self::Source { last_shared, .. } = self
            && gap.through.slot > last_shared
        {
            // The time of that entry is unknown. An earlier one makes the rest of the gap look longer.
            gap.through = LogPoint {
                slot: last_shared,
                time: gap.after.time,
            };
        }
        (gap.after.slot < gap.through.slot).then_some(gap)
    }
}

impl GapFiller {
    pub(crate) fn new(
        history: History,
        config: PublishedConfig,
        dialer: Dialer,
        registry: &Registry,
    ) -> Self {
        let help = "Gaps in this server's history, by `state`: `copying`, or `lost` if no other server has the events. Copying needs the HTTP port of another server.";
        let gaps =
            IntGaugeVec::new(Opts::new("tenure_history_gaps", help), &["state"]).expect(VALID);
        register(registry, Ok(gaps.clone()));
        let filler = Self {
            history,
            config,
            groups: GroupNetwork::new(dialer.clone(), drop),
            dialer,
            gaps,
        };
        filler.report_gaps(0, 0);
        filler
    }

    /// Runs until the server stops.
    pub(crate) async fn run(mut self) {
        let mut pause = PAUSE_MIN;
        let mut lost = Vec::new();
        loop {
            let outcome = self.ask_for_all_gaps(&mut lost).await;
            let wait = match outcome.unwrap_or(Some(CopyOutcome::Unanswered)) {
                None => PAUSE_MAX,
                Some(CopyOutcome::Lost) => pause,
                Some(CopyOutcome::Unanswered) => pause.min(UNANSWERED_PAUSE_MAX),
                Some(CopyOutcome::Copied) => Duration::ZERO,
            };
            pause = PAUSE_MAX.min(pause * 2);
            select! { biased;
                () = self.history.missing_spans_changed() => pause = PAUSE_MIN,
                // A new zone lacks what all zones lack.
                runs = self.config.changed() => if !runs {
                    return;
                },
                () = clock::sleep(wait) => {}
            }
        }
    }

    /// Copies as much of each gap as the others have in one piece. `lost` are the gaps of which no
    /// server had anything the last time. Returns `None` if there is no gap.
    async fn ask_for_all_gaps(
        &self,
        lost: &mut Vec<(ZoneId, LogSpan)>,
    ) -> Result<Option<CopyOutcome>, Unavailable> {
        let config = self.config.current();
        let missing = self.gaps_to_fill(config.shared()).await?;
        lost.retain(|gap| missing.contains(gap));
        self.report_gaps(missing.len() - lost.len(), lost.len());
        let mut best = None;
        let mut unfilled_zones = BTreeSet::new();
        for gap in &missing {
            let (zone, span) = *gap;
            let outcome = self.copy_gap(&config, zone, span).await?;
            best = best.max(Some(outcome));
            if outcome == CopyOutcome::Lost && !lost.contains(gap) {
                lost.push(*gap);
            }
            unfilled_zones.extend((outcome != CopyOutcome::Copied).then_some(gap.0));
        }
        // A read also fails if the process is out of files or memory, and that passes.
        for zone in unfilled_zones {
            self.history.recheck_damage(zone).await?;
        }
        if best == Some(CopyOutcome::Copied) {
            self.history.commit().await?;
        }
        self.report_gaps(missing.len() - lost.len(), lost.len());
        Ok(best)
    }

    /// The gaps in the zones that this group serves, and in its own changes of the configuration. Those are
    /// in the zone `default`, whichever group has that.
    async fn gaps_to_fill(
        &self,
        shared: &SharedConfig,
    ) -> Result<Vec<(ZoneId, LogSpan)>, Unavailable> {
        let directory = shared.directory();
        let is_kept = |zone: &ZoneId| *zone == ZoneId::default() || directory.serves(*zone);
        let zones = shared.zones().keys().copied().filter(is_kept).collect();
        let mut missing = self.history.missing_spans(zones).await?;
        if let Some(&(_, founded)) = directory.origins().last() {
            missing.retain_mut(|(zone, gap)| {
                if !directory.serves(*zone) {
                    gap.after.slot = gap.after.slot.max(founded);
                }
                gap.after.slot < gap.through.slot
            });
        }
        Ok(missing)
    }

    async fn copy_gap(
        &self,
        config: &Config,
        zone: ZoneId,
        mut gap: LogSpan,
    ) -> Result<CopyOutcome, Unavailable> {
        let shared = config.shared();
        let mut outcome = CopyOutcome::Lost;
        for server in HistoryServer::list(config) {
            while let Some(wanted) = server.part_of(gap) {
                let Some(extract) = self.fetch_extract(shared, server, zone, wanted).await else {
                    outcome = outcome.max(CopyOutcome::Unanswered);
                    break;
                };
                let Some(extract) = extract else { break };
                let end = extract.span().through;
                if !self.history.fill(zone, extract).await? {
                    break;
                }
                (gap.after, outcome) = (end, CopyOutcome::Copied);
            }
        }
        Ok(outcome)
    }

    /// `None` if the server gives no answer, and `Some(None)` if it has nothing.
    async fn fetch_extract(
        &self,
        shared: &SharedConfig,
        server: HistoryServer<'_>,
        zone: ZoneId,
        wanted: LogSpan,
    ) -> Option<Option<Extract>> {
        let mut answer = match server {
            // For a zone of another group, the member would forward this request.
            HistoryServer::Member { http } if shared.directory().serves(zone) => {
                let name = shared.zones().get(&zone).map_or("", |zone| &zone.name);
                let path = tenure_http::extract_path(name, wanted);
                let request = HttpRequest::get(&path);
                clock::timeout(
                    REQUEST_TIMEOUT,
                    Download::start(&self.dialer, http, &request),
                )
                .await?
                .ok()?
            }
            HistoryServer::Member { http } | HistoryServer::Source { http, .. } => {
                let message = GroupMessage::History(zone, wanted);
                let request = GroupRequest::new(shared.home_cluster(), message);
                self.groups
                    .download(http, &request, REQUEST_TIMEOUT)
                    .await
                    .ok()?
            }
        };
        match answer.status() {
            200 => {
                let body = clock::timeout(BODY_TIMEOUT, answer.read_to_end()).await?;
                Some(Extract::decode(&body.ok()?))
            }
            404 => Some(None), // an earlier version, or one that has not learned of the zone
            _ => None,
        }
    }

    fn report_gaps(&self, copying: usize, lost: usize) {
        for (state, count) in [("copying", copying), ("lost", lost)] {
            self.gaps
                .with_label_values(&[state])
                .set(count.try_into().unwrap_or(i64::MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_of_a_move_is_asked_only_for_the_entries_that_both_logs_share() {
        let source = HistoryServer::Source {
            http: "",
            last_shared: Slot::new(50),
        };
        let asked = |after, through| {
            let [after, through] = [after, through].map(|slot| LogPoint {
                slot: Slot::new(slot),
                ..LogPoint::default()
            });
            let part = source.part_of(LogSpan { after, through })?;
            Some((part.after.slot.get(), part.through.slot.get()))
        };
        assert_eq!(asked(0, 40), Some((0, 40)));
        assert_eq!(asked(10, 90), Some((10, 50)));
        assert_eq!(asked(50, 90), None);
        assert_eq!(asked(60, 90), None);
    }
}
