//! Holds back outputs until the data on which they depend is durable.

use crate::base::ids::{Ballot, RecordNo};
use crate::base::limits::HELD_OUTPUTS_MAX;
use crate::node::output::Output;
use crate::replica::DurabilityBarrier;
use crate::replica::message::Message;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

/// Outputs that wait until a record or a promise is durable.
#[derive(Debug)]
pub(in crate::node) struct Outbox {
    record: RecordNo,
    promise: Ballot,
    for_records: BTreeMap<RecordNo, Vec<Output>>,
    for_promises: VecDeque<(Ballot, Output)>,
}

impl Outbox {
    /// None of this start's records is durable yet. `promise` is the one in the superblock.
    pub(in crate::node) const fn new(promise: Ballot) -> Self {
        Self {
            record: RecordNo::new(0),
            promise,
            for_records: BTreeMap::new(),
            for_promises: VecDeque::new(),
        }
    }

    pub(in crate::node) fn held_output_count(&self) -> usize {
        let of_records = self.for_records.values().map(Vec::len);
        of_records.sum::<usize>() + self.for_promises.len()
    }

    /// Releases `output` once the data on which it depends is durable, at once or later. An output
    /// that already waits is not added again, because peers of a server with a slow disk repeat
    /// their requests.
    pub(in crate::node) fn send_when_durable(
        &mut self,
        until: DurabilityBarrier,
        output: Output,
        out: &mut Vec<Output>,
    ) {
        if self.is_held(until, &output) {
            return;
        }
        if !self.is_durable(until) && self.held_output_count() >= HELD_OUTPUTS_MAX {
            // Drops the output as if the network had lost it: a peer that needs it asks again. The
            // newest output is dropped, because the oldest leaves first and may complete a
            // majority.
            return;
        }
        match until {
            DurabilityBarrier::Record(record) if record > self.record => {
                self.for_records.entry(record).or_default().push(output);
            }
            DurabilityBarrier::Promise(ballot) if ballot > self.promise => {
                self.for_promises.push_back((ballot, output));
            }
            DurabilityBarrier::Now
            | DurabilityBarrier::Record(_)
            | DurabilityBarrier::Promise(_) => out.push(output),
        }
    }

    /// Whether the data on which an output depends is durable.
    fn is_durable(&self, until: DurabilityBarrier) -> bool {
        match until {
            DurabilityBarrier::Now => true,
            DurabilityBarrier::Record(record) => record <= self.record,
            DurabilityBarrier::Promise(ballot) => ballot <= self.promise,
        }
    }

    fn is_held(&self, until: DurabilityBarrier, output: &Output) -> bool {
        match until {
            DurabilityBarrier::Now => false,
            DurabilityBarrier::Record(record) => {
                let waiting = self.for_records.get(&record);
                waiting.is_some_and(|waiting| waiting.contains(output))
            }
            DurabilityBarrier::Promise(ballot) => {
                let is_same = |(of, held): &(Ballot, Output)| *of == ballot && held == output;
                self.for_promises.iter().any(is_same)
            }
        }
    }

    /// Releases the outputs that depend on records up to `through`, oldest first. One
    /// acknowledgement covers all entries of a sync.
    pub(in crate::node) fn on_records_durable(&mut self, through: RecordNo, out: &mut Vec<Output>) {
        assert!(through >= self.record, "what is durable stays durable");
        self.record = through;
        let mut last = None;
        while let Some(first) = self.for_records.first_entry()
            && *first.key() <= through
        {
            for output in first.remove() {
                out.extend(last.filter(|last| !is_superseded(last, &output)));
                last = Some(output);
            }
        }
        out.extend(last);
    }

    /// Releases the outputs that depend on promises up to `ballot`.
    pub(in crate::node) fn on_promise_durable(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        assert!(ballot >= self.promise, "a promise stays");
        self.promise = ballot;
        let is_durable = |(of, _): &mut (Ballot, Output)| *of <= ballot;
        while let Some((_, output)) = self.for_promises.pop_front_if(is_durable) {
            out.push(output);
        }
    }
}

/// Whether both outputs are acknowledgements, and the `later` one says all that the `earlier` one does.
fn is_superseded(earlier: &Output, later: &Output) -> bool {
    let Output::Send {
        to,
        message: Message::Accepted { ballot, upto },
    } = earlier
    else {
        return false;
    };
    let Output::Send {
        to: later_to,
        message:
            Message::Accepted {
                ballot: later_ballot,
                upto: later_upto,
            },
    } = later
    else {
        return false;
    };
    to == later_to && ballot == later_ballot && upto <= later_upto
}

#[cfg(test)]
mod tests;
