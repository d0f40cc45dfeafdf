use std::path::Path;
use std::time::Duration;

use quorate_load::Error;
use quorate_load::attack::Attack;
use quorate_load::isolation::Isolation;
use serde_json::json;

use super::Figures;

const ROUND: Duration = Duration::from_secs(2);
const SLOWDOWN_MAX: f64 = 1.2;
const IMPORT: &str = "import";

/// The values of `--only`.
pub(super) fn names() -> Vec<&'static str> {
    Attack::ALL.map(Attack::name).into_iter().chain([IMPORT]).collect()
}

/// Measures how many times slower the calls of the others are during each attack, and then an import beside a light caller.
pub(super) async fn measure(
    binary: &Path,
    data: &Path,
    rounds: usize,
    only: &[String],
    figures: &mut Figures,
) -> Result<(), Error> {
    let isolation = Isolation::start(binary, data).await?;
    let mut is_kept = true;
    for attack in
        Attack::ALL.into_iter().filter(|attack| only.is_empty() || only.iter().any(|name| name == attack.name()))
    {
        let slowdown = isolation.slowdown(attack, ROUND, rounds).await?;
        println!("{}: calls of others take {slowdown:.2} times as long", attack.name());
        figures.insert(format!("slowdown_{}", attack.name()), json!(slowdown));
        is_kept &= slowdown < SLOWDOWN_MAX;
    }
    drop(isolation);
    if only.is_empty() || only.iter().any(|name| name == IMPORT) {
        is_kept &= super::import::measure(binary, data, rounds, figures).await?;
    }
    figures.insert("isolation_kept".to_owned(), json!(is_kept));
    Ok(())
}
