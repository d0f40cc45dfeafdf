//! Says how far the figures of an advisory check can be trusted.

use super::PASSES_MIN;
use super::tables::{interval, percent};
use crate::admin::{BlindFigures, CheckFigures, Passes, ProcessFigures};
use crate::sentence::{list, quantity};

const NOT_INDEPENDENT: &str = "Approvers see the verdict before they decide, so their agreement is not independent. The check can be \
                               wrong more often than these numbers show. To measure it, add a blind sample: the entry “blind” of the bindings.";
const SEEN: &str = "The tables count all cases, also those in which approvers saw the verdict first.";

pub(super) fn sentences(figures: &ProcessFigures, check: &CheckFigures) -> Vec<String> {
    let mut sentences = check.blind.map_or_else(|| of_all(check.passes), |blind| of_sample(blind, check.passes));
    let approvals: Vec<_> = check
        .approvals
        .iter()
        .map(|it| format!("{} (rejected {} of {})", figures.title(&it.step), it.rejected, it.approved + it.rejected))
        .collect();
    if !approvals.is_empty() {
        let rule = if approvals.len() > 1 { " A case counts as rejected if any of them rejected it." } else { "" };
        sentences.push(format!("The check is compared with {}.{rule}", list(&approvals)));
    }
    if check.earlier_cases > 0 {
        let cases = quantity(check.earlier_cases, "case");
        sentences.push(format!("For {cases} from before the upgrade, a rejection by a second approval may be missing. Choose a later period."));
    }
    sentences
}

fn rejected(passes: Passes) -> Option<String> {
    let share = percent(passes.rejected_share?);
    Some(format!("rejected {} of {} that passed: {share}.", passes.rejected, quantity(passes.count, "case")))
}

fn with_interval(start: &str, passes: Passes) -> Option<String> {
    Some(format!("{start} {} The 95 % confidence interval is {}.", rejected(passes)?, interval(passes)))
}

fn of_all(passes: Passes) -> Vec<String> {
    let too_few =
        format!("Too few cases to judge this check: {} of {PASSES_MIN} needed passes have a decision.", passes.count);
    let all =
        [passes.too_few_cases.then_some(too_few), with_interval("People", passes), Some(NOT_INDEPENDENT.to_owned())];
    all.into_iter().flatten().collect()
}

fn of_sample(blind: BlindFigures, all: Passes) -> Vec<String> {
    let runs = match blind.percent {
        0 => "The bindings hide no more verdicts.".to_owned(),
        share => format!(
            "At {share} % of runs, that takes about {} more runs whose check passes.",
            (blind.needed * 100).div_ceil(share.into())
        ),
    };
    let too_few = format!(
        "Too few blind cases to judge this check: it needs {} more that passed and have a decision. {runs}",
        blind.needed
    );
    let ended = format!(
        "{} left the sample, since a person got the verdict through the API, an assistant or an export.",
        quantity(blind.ended, "case")
    );
    let all = [
        (blind.needed > 0).then_some(too_few),
        with_interval("Without seeing the verdict, people", blind.passes),
        (blind.ended > 0).then_some(ended),
        rejected(all).map(|rejected| format!("In all runs, people {rejected} {SEEN}")),
    ];
    all.into_iter().flatten().collect()
}
