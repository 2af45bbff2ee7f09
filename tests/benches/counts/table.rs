//! Prints counts for each server, for an entry and for a cycle.

/// What the servers did during a load.
pub(super) struct Table {
    pub(super) columns: Vec<&'static str>,
    /// A row for each server, the leader's first.
    pub(super) rows: Vec<Vec<f64>>,
    pub(super) entries: u64,
    pub(super) cycles: u64,
}

/// The name of a row.
pub(super) fn role(row: usize) -> String {
    match row {
        0 => "leader".to_owned(),
        _ => format!("follower-{row}"),
    }
}

impl Table {
    pub(super) fn print(&self, title: &str) {
        println!(
            "\n{title}: {} cycles in {} entries",
            self.cycles, self.entries
        );
        self.print_divided("for an entry", self.entries);
        self.print_divided("for a cycle", self.cycles);
    }

    fn print_divided(&self, heading: &str, divisor: u64) {
        let names = self.columns.iter().map(|name| format!("{name:>15}"));
        println!("{heading:<13}{}", String::from_iter(names));
        let cell = |count: &f64| match count / divisor as f64 {
            large @ 1000.0.. => format!("{large:>15.0}"),
            small => format!("{small:>15.2}"),
        };
        let print_row = |name: &str, counts: &[f64]| {
            println!("  {name:<11}{}", String::from_iter(counts.iter().map(cell)));
        };
        for (row, counts) in self.rows.iter().enumerate() {
            print_row(&role(row), counts);
        }
        let sum = |column: usize| self.rows.iter().map(|row| row[column]).sum::<f64>();
        print_row("all", &Vec::from_iter((0..self.columns.len()).map(sum)));
    }
}
