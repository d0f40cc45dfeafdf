use std::time::Duration;

/// The nearest-rank percentile in milliseconds; `share` is between 0 and 1.
pub fn percentile_ms(samples: &mut [Duration], share: f64) -> f64 {
    samples.sort_unstable();
    let last = samples.len().saturating_sub(1);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "a rank within the samples"
    )]
    let rank = (last as f64 * share).round() as usize;
    samples.get(rank).map_or(0.0, |d| d.as_secs_f64() * 1000.0)
}

/// The middle value, or the mean of the two middle values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut sorted: Vec<_> = values.into_iter().collect();
    sorted.sort_unstable_by(f64::total_cmp);
    let upper = sorted.len() / 2;
    let lower = sorted.len().saturating_sub(1) / 2;
    sorted.get(lower).zip(sorted.get(upper)).map_or(0.0, |(a, b)| a.midpoint(*b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_of_even_and_odd_counts() {
        let medians = [median([3.0, 1.0, 2.0]), median([4.0, 1.0, 2.0, 3.0]), median([])];
        assert_eq!(medians.map(|median| median.to_string()), ["2", "2.5", "0"]);
    }
}
