//! Judges several simulated runs of one scenario together, so that a limit is not met only with a
//! lucky seed.
//!
//! A *bar* is the scenario's limit for a measured value. The median over all runs must keep it. So
//! must the worst run, unless the bar has a separate limit `worst_at_most` or `worst_at_least`.

use std::fmt;

use crate::report::Report;
use crate::scenario::{Bar, Limit, Scenario};

/// The runs of a scenario with several seeds, next to its bars.
#[derive(Debug)]
pub struct Summary {
    heading: String,
    rows: Vec<Row>,
}

/// One measure across all runs. A run that lacks the measure counts as infinitely bad.
#[derive(Debug)]
struct Row {
    measure: String,
    median: (f64, Limit),
    worst: (f64, Limit),
    worst_seed: u64,
}

impl Row {
    /// `None` if the bar has no limit for this number of peers.
    fn new(bar: &Bar, reports: &[Report]) -> Option<Self> {
        let limit = bar.limit(reports[0].peers)?;
        let (sign, worst_limit) = match limit {
            Limit::AtMost(most) => (
                1.0,
                Limit::AtMost(most.max(bar.worst_at_most.unwrap_or(most))),
            ),
            Limit::AtLeast(least) => (
                -1.0,
                Limit::AtLeast(least.min(bar.worst_at_least.unwrap_or(least))),
            ),
        };
        let value = |report: &Report| {
            let value = report.measures.get(&bar.measure).copied();
            (value.unwrap_or(sign * f64::INFINITY), report.seed)
        };
        let mut best_first: Vec<_> = reports.iter().map(value).collect();
        best_first.sort_by(|a, b| (sign * a.0).total_cmp(&(sign * b.0)));
        let last = best_first.len() - 1;
        let median = best_first[last / 2]
            .0
            .midpoint(best_first[last.div_ceil(2)].0);
        Some(Self {
            measure: bar.measure.clone(),
            median: (median, limit),
            worst: (best_first[last].0, worst_limit),
            worst_seed: best_first[last].1,
        })
    }

    fn kept(&self) -> bool {
        [self.median, self.worst]
            .iter()
            .all(|(value, limit)| limit.is_kept_by(*value))
    }
}

impl Summary {
    /// `reports` are one or more runs of this scenario, with the same number of peers.
    #[must_use]
    pub fn new(scenario: &Scenario, reports: &[Report]) -> Self {
        let Scenario {
            name, title, bars, ..
        } = scenario;
        let (Report { peers, seed, .. }, seeds) = (&reports[0], reports.len());
        Self {
            heading: format!("{name}: {title} ({peers} peers, {seeds} seeds from {seed})"),
            rows: bars
                .iter()
                .filter_map(|bar| Row::new(bar, reports))
                .collect(),
        }
    }

    /// Whether all bars are kept.
    #[must_use]
    pub fn kept(&self) -> bool {
        self.rows.iter().all(Row::kept)
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.heading)?;
        for row in &self.rows {
            let [median, worst] = [row.median, row.worst].map(|(value, limit)| match limit {
                Limit::AtMost(most) => format!("{value:>10.3} <= {most:<7}"),
                Limit::AtLeast(least) => format!("{value:>10.3} >= {least:<7}"),
            });
            let (measure, seed) = (&row.measure, row.worst_seed);
            let kept = if row.kept() { "kept" } else { "MISSED" };
            writeln!(
                f,
                "  {measure:<34} median {median} worst {worst} seed {seed:<3} {kept}"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::Measures;

    /// The values are those of the seeds 1, 2 and so on. NaN stands for something that never
    /// happened.
    fn summary(limits: &str, values: &[f64]) -> Summary {
        let text = format!("title = ''\nrun_s = 1\n[[bar]]\nmeasure = 'x.s'\n{limits}");
        let scenario: Scenario = toml::from_str(&text).unwrap();
        let reports = (1..).zip(values).map(|(seed, value)| {
            let mut measures = Measures::default();
            measures.add("x", "s", *value);
            Report::new(&scenario, 200, seed, 0, String::new(), measures)
        });
        Summary::new(&scenario, &reports.collect::<Vec<_>>())
    }

    #[test]
    fn one_bad_seed_misses_a_bar_and_is_named() {
        for (limits, bad) in [("at_most = [10]", 11.0), ("at_least = [10]", 9.0)] {
            assert!(summary(limits, &[10.0; 3]).kept());
            for bad in [bad, f64::NAN] {
                let summary = summary(limits, &[10.0, bad, 10.0]);
                assert!(!summary.kept());
                assert!(summary.to_string().contains("seed 2   MISSED"), "{summary}");
            }
        }
    }

    #[test]
    fn a_limit_for_the_worst_seed_does_not_loosen_that_of_the_median() {
        let kept = |values: &[f64]| summary("at_most = [10]\nworst_at_most = 20", values).kept();
        assert!(kept(&[20.0, 1.0, 11.0, 9.0]));
        assert!(!kept(&[21.0, 1.0, 11.0, 9.0]));
        assert!(!kept(&[20.0, 1.0, 12.0, 9.0]));
        assert!(!kept(&[11.0]));

        let kept = |values: &[f64]| summary("at_least = [10]\nworst_at_least = 5", values).kept();
        assert!(kept(&[5.0, 20.0, 9.0, 11.0]));
        assert!(!kept(&[4.0, 20.0, 9.0, 11.0]));
        assert!(!kept(&[5.0, 20.0, 8.0, 11.0]));
        assert!(!kept(&[9.0]));
    }
}
