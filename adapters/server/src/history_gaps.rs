//! Copies what this server's history lacks from the other servers, in the background.
//!
//! It uses their HTTP ports, so that the copy never competes with the messages of consensus.

use prometheus::{IntGaugeVec, Opts, Registry};
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::config::{Config, Role};
use tenure_core::protocol::history_record::LogSpan;
use tenure_history::{Extract, History, Unavailable};
use tenure_host::PublishedConfig;
use tenure_host::metrics::{VALID, register};
use tenure_http::client::{Download, HttpRequest};
use tenure_rt::net::Dialer;
use tenure_rt::{clock, select};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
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

impl GapFiller {
    pub(crate) fn new(
        history: History,
        config: PublishedConfig,
        dialer: Dialer,
        registry: &Registry,
    ) -> Self {
        let help = "Gaps in this server's history: those that it may still copy from another server, and those that none has.";
        let gaps =
            IntGaugeVec::new(Opts::new("tenure_history_gaps", help), &["state"]).expect(VALID);
        register(registry, Ok(gaps.clone()));
        let filler = Self {
            history,
            config,
            dialer,
            gaps,
        };
        filler.report_gaps(0, 0);
        filler
    }

    /// Runs until the server stops.
    pub(crate) async fn run(mut self) {
        let (mut pause, mut lost) = (PAUSE_MIN, Vec::new());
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
        let (zones, directory) = (config.shared().zones().keys(), config.shared().directory());
        let zones = zones
            .copied()
            .filter(|zone| directory.serves(*zone))
            .collect();
        let missing = self.history.missing_spans(zones).await?;
        lost.retain(|gap| missing.contains(gap));
        self.report_gaps(missing.len() - lost.len(), lost.len());
        let (mut best, mut unfilled_zones) = (None, BTreeSet::new());
        for gap in &missing {
            let outcome = self.copy_gap(&config, *gap).await?;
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

    async fn copy_gap(
        &self,
        config: &Config,
        (zone, mut gap): (ZoneId, LogSpan),
    ) -> Result<CopyOutcome, Unavailable> {
        let (shared, mut outcome) = (config.shared(), CopyOutcome::Lost);
        let name = shared.zones().get(&zone).map_or("", |zone| &zone.name);
        let members = shared.members().iter().chain(shared.leaving_members());
        for member in members.filter(|it| it.node != config.me() && it.role != Role::QuorumOnly) {
            while !gap.is_empty() {
                let path = tenure_http::extract_path(name, gap);
                let answer =
                    clock::timeout(REQUEST_TIMEOUT, self.fetch_extract(&member.http, &path)).await;
                let Some(extract) = answer.flatten() else {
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
    async fn fetch_extract(&self, http: &str, path: &str) -> Option<Option<Extract>> {
        let mut answer = Download::start(&self.dialer, http, &HttpRequest::get(path))
            .await
            .ok()?;
        match answer.status() {
            200 => Some(Extract::decode(&answer.read_to_end().await.ok()?)),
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
