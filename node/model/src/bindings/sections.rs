//! Connects each stored field with the module of its section. No struct here has `..`, so a forgotten field does not compile.

use agentprocess::json::Value;
use quorate_proto::bindings::{Access, Bindings, RunRules};
use quorate_proto::controls::Controls;
use quorate_proto::tools::ToolRules;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::write::{labels, section, texts};
use super::{
    BindingsFile, access, actions, blind, events, four_eyes, gates, inbound, inputs, outbound, protection, receipts,
    roles, schedules, step_lists, titles, tools,
};

pub(super) fn read(reader: &mut Reader<'_>, root: &Node<'_>) -> BindingsFile {
    let names = write(&BindingsFile::default()).into_iter().map(|(name, _)| name);
    if !reader.has_only(root, &names.chain(["$schema"]).collect::<Vec<_>>()) {
        return BindingsFile::default();
    }
    let (outbound, secrets) = reader.all_outbound(&root.get("outbound"));
    let (receipts, receipt_tools) = reader.receipts(root);
    let files = reader.files(&root.get("files"));
    let mut rules = RunRules {
        key: reader.key(&root.get("key"), &files),
        files,
        outbound,
        access: Access::default(),
        four_eyes: reader.four_eyes(&root.get("four_eyes")),
        controls: Controls {
            gates: reader.gates(&root.get("gates")),
            excluded: reader.involved_people(&root.get("four_eyes")),
            senders: reader.senders(root),
            protected: reader.protected(root),
            first_version: 0,
            tools: ToolRules { steps: reader.tools(&root.get("tools")), receipts },
            outbound: secrets,
            withdraw_at: reader.withdraw_at(&root.get("withdraw_at")),
            one_by_one: reader.one_by_one(&root.get("one_by_one")),
            titles: reader.titles(root),
            blind: reader.blind_samples(&root.get("blind")),
        },
        second_person: false,
        receipt_tools,
    };
    reader.actions(root, &mut rules.controls.tools);
    rules.access = reader.access(&root.get("access"), rules.has_calls());
    rules.second_person = reader.second_person(&root.get("second_person"), &rules);
    reader.prove_actions(&root.get("actions"), &rules.controls);
    reader.warn_of_run_data(root, &rules.controls);
    reader.warn_of_unlimited_calls(&root.get("tools"), &rules.controls);
    for warning in gates::unchecked_routes(reader.context.process, &rules.controls.all_gates()) {
        reader.warn(&root.get("gates"), warning);
    }
    let mut bindings = Bindings { rules, schedules: reader.schedules(root), inbound: reader.all_inbound(root) };
    bindings.reserve_events_for_webhooks(&reader.context.process.name);
    let rules = &mut bindings.rules;
    rules.controls.first_version = reader.first_version(rules);
    reader.check_protection(root, rules);
    reader.check_requester_steps(&root.get("four_eyes"), rules);
    reader.check_removed_agents(&root.get("events"), rules);
    BindingsFile {
        bindings,
        roles: reader.roles(&root.get("roles")),
        escalations: reader.escalations(&root.get("escalations")),
    }
}

/// Each section by its name. It is null if it has its default.
pub(super) fn write(file: &BindingsFile) -> Vec<(&'static str, Value)> {
    let BindingsFile { roles, escalations, bindings: Bindings { rules, schedules, inbound } } = file;
    let RunRules { key, files, outbound, access, four_eyes: _, controls, second_person: _, receipt_tools } = rules;
    let Controls {
        gates,
        excluded: _,
        senders,
        protected,
        first_version: _,
        tools: ToolRules { steps, receipts },
        outbound: secrets,
        withdraw_at,
        one_by_one,
        titles,
        blind,
    } = controls;
    vec![
        ("roles", labels(roles)),
        ("escalations", escalations.as_deref().into()),
        ("key", key.as_deref().map(inputs::write_key).into()),
        ("files", texts(files)),
        ("schedules", section(schedules, schedules::write)),
        ("inbound", section(inbound, inbound::write)),
        ("outbound", outbound::write(outbound, secrets)),
        ("access", access::write(access, rules.has_calls())),
        ("four_eyes", four_eyes::write(rules)),
        ("gates", gates::write(gates)),
        ("events", events::write(senders)),
        ("actions", actions::write(&controls.tools)),
        ("tools", tools::write(steps)),
        ("receipts", receipts::write(receipts, receipt_tools)),
        ("protected", protected.then_some(true).into()),
        ("second_person", protection::write_second_person(rules)),
        ("withdraw_at", texts(withdraw_at)),
        ("one_by_one", texts(one_by_one)),
        ("blind", blind::write(blind)),
        ("titles", titles::write(titles)),
        ("units", labels(&titles.units)),
    ]
}

/// Takes from `own` what `limit` does not allow: see [`super::order`].
pub(super) fn restrict(own: &mut BindingsFile, limit: &BindingsFile, weaker: &mut Weakenings) {
    let before = own.bindings.rules.clone();
    let BindingsFile { roles, escalations, bindings: Bindings { rules, schedules, inbound } } = own;
    let RunRules { key, files, outbound, access, four_eyes, controls, second_person, receipt_tools } = rules;
    let Controls {
        gates,
        excluded,
        senders,
        protected,
        first_version: _,
        tools,
        outbound: secrets,
        withdraw_at,
        one_by_one,
        titles,
        blind,
    } = controls;
    let allowed = &limit.bindings.rules;
    gates::restrict(gates, &allowed.controls.gates, weaker);
    four_eyes::restrict(four_eyes, excluded, &before, allowed, weaker);
    protection::restrict(protected, second_person, allowed, weaker);
    access::restrict(access, &allowed.access, *protected, weaker);
    events::restrict(senders, &before, allowed, weaker);
    step_lists::restrict(withdraw_at, one_by_one, &allowed.controls, weaker);
    tools::restrict(tools, &allowed.controls.tools, weaker);
    actions::order::report(&before.controls.tools, &allowed.controls.tools, tools, weaker);
    actions::order::keep_gates(gates, tools, [&before.controls.tools, &allowed.controls.tools]);
    receipts::restrict(&mut tools.receipts, receipt_tools, allowed, weaker);
    titles::compare(titles, &allowed.controls, weaker);
    blind::compare(blind, &allowed.controls, weaker);
    roles::compare(roles, escalations.as_deref(), limit, weaker);
    inbound::compare(inbound, &limit.bindings.inbound, weaker);
    schedules::compare(schedules, &limit.bindings.schedules, weaker);
    outbound::compare(outbound, secrets, allowed, weaker);
    inputs::compare(key.as_deref(), files, allowed, weaker);
    protection::compare_strictness(controls, weaker);
}
