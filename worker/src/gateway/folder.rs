//! The process and the bindings that `quorate gateway init` writes.

use std::io::{IsTerminal as _, stderr, stdin};

use anyhow::ensure;
use quorate_views::pending_call::APPROVE;
use serde_json::json;

use super::review::{likely_secrets, rule_of};
use crate::tools::{Tool, matches_any};

/// The gateway's default identity, which that of `quorate dev` also has.
const DEFAULT_IDENTITY: &str = "key:gateway";

pub const DEFAULT_NAME: &str = "agent-calls";

const PROCESS: &str = include_str!("PROCESS.template.md");
/// The cluster's limits for the section `actions`.
const TOOLS_MAX: usize = 300;
const APPROVALS_MAX: usize = 12;
const ABOUT_ACTIONS: &str = "
# Each call of these tools needs the approval. A tool that may write and has no rule here is refused.
# A call that has not begun within valid_for goes to the approvers again.
# For a threshold, add: amount: { at: /amount, currency: EUR }, approvals: { approve: { above: { EUR: 100 } } }
# A rule with an amount must say what a paid answer has, such as: success: { /status: { equals: paid } }
# To let approvers correct an argument, add: correctable: [/amount]
# A failed call needs no person, unless its rule has an amount. If a person has to look at each one, remove final_errors.
# If a tool only reads, replace its rule with: { writes: false }
actions:
";

#[derive(clap::Args)]
pub struct FolderArgs {
    /// Name of the process, and of its new folder
    #[arg(long, value_name = "NAME", default_value = DEFAULT_NAME)]
    pub name: String,
    /// The agents that may use the gateway: identity ids, or group:NAME. Without it, the command asks
    #[arg(long, value_name = "AGENTS", value_delimiter = ',')]
    agents: Vec<String>,
    /// The group that approves
    #[arg(long, value_name = "GROUP", default_value = "g_finance")]
    approvers: String,
    /// Another group for a SERVER, or for SERVER/TOOL, in which `*` matches any text; repeat it for several, and the last match counts
    #[arg(long, value_name = "TOOLS=GROUP", value_parser = parse_approvers)]
    approvers_of: Vec<Approvers>,
    /// A SERVER or SERVER/TOOL whose errors need no person even if you give its rule an amount; repeat it for several
    #[arg(long, value_name = "TOOLS")]
    final_errors: Vec<String>,
    /// The identity id of the gateway. The default is that of an agent key with the name gateway
    #[arg(long, value_name = "ID", default_value = DEFAULT_IDENTITY)]
    identity: String,
}

#[derive(Clone)]
struct Approvers {
    tools: String,
    group: String,
}

fn parse_approvers(text: &str) -> Result<Approvers, &'static str> {
    let parts = text.split_once('=').filter(|(tools, group)| !tools.is_empty() && !group.is_empty());
    let (tools, group) = parts.ok_or("must be SERVER=GROUP or SERVER/TOOL=GROUP, such as deploy=g_engineering")?;
    Ok(Approvers { tools: tools.to_owned(), group: group.to_owned() })
}

fn names(pattern: &str, tool: &Tool) -> bool {
    tool.server == pattern || matches_any(&[pattern.to_owned()], &tool.path())
}

struct Approval<'a> {
    step: String,
    role: String,
    group: &'a str,
}

/// `held` has the tools that get a rule. JSON quotes each text for YAML, too.
impl FolderArgs {
    pub(super) fn fits_dev_server(&self) -> bool {
        self.identity == DEFAULT_IDENTITY
    }

    /// Each of these agents reads with the credentials of the tool servers, so there is no default.
    pub fn ask_for_agents(&mut self) -> anyhow::Result<()> {
        if self.agents.is_empty() && stdin().is_terminal() && stderr().is_terminal() {
            eprint!("Which agents may use the gateway? Enter their ids or group:NAME, with commas between them: ");
            let answer = stdin().lines().next().transpose()?.unwrap_or_default();
            self.agents = answer.split(',').map(str::to_owned).collect();
        }
        self.agents = self.agents.iter().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect();
        ensure!(
            !self.agents.is_empty(),
            "name the agents that may use the gateway, such as --agents assistant,group:g_bots"
        );
        Ok(())
    }

    pub fn check(&self, held: &[&Tool]) -> anyhow::Result<()> {
        ensure!(
            held.len() <= TOOLS_MAX,
            "{} tools may write, and a process has rules for at most {TOOLS_MAX}; leave some out with excludeTools in --mcp-config",
            held.len()
        );
        ensure!(self.approvals().len() <= APPROVALS_MAX, "--approvers-of: name at most {APPROVALS_MAX} groups in all");
        let of_approvers = self.approvers_of.iter().map(|entry| ("--approvers-of", &entry.tools));
        for (option, pattern) in of_approvers.chain(self.final_errors.iter().map(|tools| ("--final-errors", tools))) {
            let exists = held.iter().any(|tool| names(pattern, tool));
            ensure!(
                exists,
                "{option} {pattern}: no such tool may write; name a SERVER or SERVER/TOOL of the list above"
            );
        }
        Ok(())
    }

    /// Returns one approval for each group. The first is that of `--approvers`.
    fn approvals(&self) -> Vec<Approval<'_>> {
        let mut all = vec![Approval { step: APPROVE.to_owned(), role: "approver".to_owned(), group: &self.approvers }];
        for Approvers { group, .. } in &self.approvers_of {
            if all.iter().all(|known| known.group != group) {
                let number = all.len() + 1;
                all.push(Approval { step: format!("{APPROVE}_{number}"), role: format!("approver_{number}"), group });
            }
        }
        all
    }

    pub fn groups(&self) -> Vec<&str> {
        self.approvals().iter().map(|approval| approval.group).collect()
    }

    pub fn process(&self) -> String {
        let mut routes = Vec::new();
        let mut steps = Vec::new();
        for Approval { step, role, .. } in &self.approvals()[1..] {
            routes.push(format!("      - {{ to: {step}, when: The rule of the tool names {step} }}\n"));
            steps.push(format!("  - id: {step}\n    person: {role}\n    approve: Allow this call?\n    next: make\n"));
        }
        PROCESS
            .replace("{routes}", &routes.concat())
            .replace("{approvals}", &steps.concat())
            .replace("{name}", &self.name)
    }

    pub fn bindings(&self, held: &[&Tool]) -> String {
        let approvals = self.approvals();
        let for_each = |part: fn(&Approval) -> String| approvals.iter().map(part).collect::<String>();
        let roles = for_each(|approval| format!("  {}: {}\n", approval.role, json!(approval.group)));
        let four_eyes = for_each(|approval| format!("  {}: {{ requester: true }}\n", approval.step));
        let steps = for_each(|approval| format!("{}, ", approval.step));
        let escalations = json!(self.approvers);
        let starter = |name: &String| {
            let kind = if name.starts_with("group:") || name.starts_with("agent:") { "" } else { "agent:" };
            json!(format!("{kind}{name} through:{}", self.identity)).to_string()
        };
        let through = self.agents.iter().map(starter).collect::<Vec<_>>().join(", ");
        let agent = json!(format!("agent:{}", self.identity));
        let mut text = format!(
            "roles:\n{roles}\n\
             # This group decides about an approved call if an earlier one was rejected or corrected, or has failed.\n\
             escalations: {escalations}\n\n\
             access:\n  \
               # These agents may use the gateway, also for reading. Only the gateway does the steps of their calls.\n  \
               starters: [{through}]\n  \
               agents: {{ \"*\": [{agent}] }}\n  \
               # Who reads a call and its result, besides its agent, its approvers, owners, operators and auditors.\n  \
               readers: []\n\n\
             # At these steps, a call that has not begun can be withdrawn, and expires.\n\
             withdraw_at: [propose, {steps}make]\n\n\
             # The person for whom an agent acts cannot approve its calls.\n\
             four_eyes:\n{four_eyes}"
        );
        if !held.is_empty() {
            text.push_str(ABOUT_ACTIONS);
        }
        text.extend(held.iter().map(|tool| format!("  {}\n", rule_of(tool, &self.fields(tool, &approvals)))));
        text
    }

    fn fields(&self, tool: &Tool, approvals: &[Approval]) -> String {
        let entry = self.approvers_of.iter().rfind(|entry| names(&entry.tools, tool));
        let own = entry.and_then(|entry| approvals.iter().find(|approval| approval.group == entry.group));
        let approval = (approvals.len() > 1).then(|| own.map_or(APPROVE, |approval| &approval.step));
        fields(tool, approval, self.final_errors.iter().any(|pattern| names(pattern, tool)))
    }
}

/// `approval` is `None` if the process has only one.
fn fields(tool: &Tool, approval: Option<&str>, has_final_errors: bool) -> String {
    let mut fields = vec!["valid_for: 1d".to_owned()];
    fields.extend(approval.map(|step| format!("approvals: {{ {step}: {{}} }}")));
    fields.push(format!("final_errors: {}", if has_final_errors { "true" } else { "unless_amount" }));
    let secrets = likely_secrets(&tool.definition.input_schema);
    let masks: Vec<_> = secrets.iter().map(|pointer| format!("{}: {{ kind: secret }}", json!(pointer))).collect();
    if !masks.is_empty() {
        fields.push(format!("show: {{ {} }}", masks.join(", ")));
    }
    fields.join(", ")
}

/// The line in `actions` of a tool that is accepted later.
pub fn rule_of_new_tool(tool: &Tool) -> String {
    format!("  {}\n", rule_of(tool, &fields(tool, Some(APPROVE), false)))
}

/// Adds lines to the section `actions` of a file of `init`. `None` if an edit has moved that section from the end.
pub fn with_rules(bindings: &str, lines: &str) -> Option<String> {
    let sections = || bindings.lines().filter(|line| !line.is_empty() && !line.starts_with([' ', '#']));
    let text = bindings.trim_end();
    if sections().next_back().is_some_and(|last| last.trim_end() == "actions:") {
        Some(format!("{text}\n{lines}"))
    } else {
        sections().all(|line| !line.contains("actions")).then(|| format!("{text}\n{ABOUT_ACTIONS}{lines}"))
    }
}
