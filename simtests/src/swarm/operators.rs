//! What owners and operators do while the runs are open.

use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use futures_util::TryStreamExt as _;
use futures_util::future::join;
use object_store::{ObjectStore as _, ObjectStoreExt as _};
use quorate_model::admin::{
    ApplyRequest, BindingsQuery, CallAnswer, EraseRunRequest, ReconcileCallRequest, RemoveDeputyRequest,
    SetDeputyRequest,
};
use quorate_proto::{Assigned, FeatureLevels};
use quorate_service::backup::RestoreOptions;
use quorate_service::operations::{Human, Owner};
use serde_json::json;

use super::bank::{Entry, EntryKind, Run};
use super::calendar::{HOUR_MS, MINUTE_MS};
use super::features::Feature;
use super::limit::{self, Limit, Period, WhenFull};
use super::people::{CONTROLLERS, DIRECTORS, MANAGER, REQUESTER};
use super::policy::{PROCESS, Policy, VALIDITIES_MS};
use super::requests::{self, feature_level, operate};
use super::{Swarm, faults};
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::clients::owner::remember_source;
use crate::dice::dice;
use crate::invariants::{backup, budgets, liveness};
use crate::ports::store::{self, URL};
use crate::rare::{self, RareState};
use crate::report;
use crate::succession::cluster::Backup;
use crate::succession::operator;
use crate::world::{sleep_ms, world};

/// The moment to which a later restore goes back.
pub struct RestorePoint {
    at: Timestamp,
    cluster: String,
    store: Arc<object_store::memory::InMemory>,
    runs: Vec<Run>,
    entries: Vec<Entry>,
}

impl Swarm {
    pub async fn publish(&self) {
        let source = self.bank.policy.source();
        remember_source(&source);
        let request = ApplyRequest { source, bindings: Some(self.bank.policy.bindings().to_string()), dry_run: false };
        let applied = operate(OPERATOR, move |node, caller, id| async move {
            let publisher = node.operations.server_operator(&caller)?.publisher();
            node.operations.apply_process(&publisher, id, PROCESS, &request).await
        });
        applied.await.expect("the cluster accepts the process");
    }

    /// The bank could not tell which rules a restore keeps.
    pub fn may_change_limits(&self) -> bool {
        !self.bank.policy.limits.is_empty() && self.restore_point.is_none()
    }

    /// The previous feature level reads only the present `valid_for`.
    pub fn may_change_validity(&self) -> bool {
        let is_upgraded = feature_level() == FeatureLevels::SERVED.newest;
        self.bank.has(Feature::OtherValidity) && is_upgraded && self.restore_point.is_none()
    }

    pub async fn change_validity(&mut self) {
        self.bank.policy.valid_ms = dice().of(&VALIDITIES_MS);
        for case in self.open_cases() {
            self.bank.mark_case(Feature::OtherValidity, case);
        }
        self.bind().await;
        if dice().percent(50) {
            self.let_time_pass().await;
        }
    }

    pub async fn change_limits(&mut self) {
        self.draw_other_limits();
        let has_crash = self.happens(25);
        join(self.bind(), faults::crash_in_recount(has_crash)).await;
    }

    /// Replaces, shortens or renames one limit. It may count in the same way as before, or in another one.
    pub fn draw_other_limits(&mut self) {
        let policy = &mut self.bank.policy;
        let old = policy.limits.remove(dice().of(&(0..policy.limits.len()).collect::<Vec<_>>()));
        let unused = limit::NAMES.into_iter().filter(|name| !policy.limits.iter().any(|it| it.has_subject_of(name)));
        let mut new = Limit::generate(dice().of(&unused.collect::<Vec<_>>()), policy.weekend);
        if (new.name, new.period, new.unless_approved) == (old.name, old.period, old.unless_approved) {
            new.since = old.since;
        }
        policy.limits.push(dice().of(&[old.renamed(), old.shortened(), None, None]).unwrap_or(new));
    }

    /// Each sum gets room for about two large invoices.
    pub async fn raise_limits(&mut self) {
        for limit in &mut self.bank.policy.limits {
            limit.lots += 12;
        }
        self.bind().await;
    }

    /// Afterwards, each sum has room, and no rule has a maximum. People can allow a repeated invoice, and an amount that a limit cannot judge.
    pub async fn make_room(&mut self) {
        let open = self.bank.cases.iter().filter(|case| !case.run.has_ended);
        let has_unjudged_order = open.flat_map(|case| &case.wanted).any(|order| !self.bank.policy.can_judge(order));
        let is_protected = self.bank.has(Feature::Protected);
        for limit in &mut self.bank.policy.limits {
            limit.lots = 10_000;
            let needs_people = limit.period == Period::OncePerInvoice || has_unjudged_order;
            if needs_people && limit.when_full == WhenFull::Refuse {
                limit.when_full = WhenFull::Ask;
            }
            // It needs both controllers, and one may have typed a value.
            if is_protected && limit.when_full == WhenFull::AskGroup(CONTROLLERS) {
                limit.when_full = WhenFull::AskGroup(DIRECTORS);
            }
        }
        self.bank.policy.maximum = None;
        self.bind().await;
        self.confirm_limits().await;
    }

    /// In a protected process, the first owner only proposes the change, and the second one confirms it.
    pub async fn bind(&mut self) {
        let Policy { limits, valid_ms, .. } = &self.bank.policy;
        report::note(format_args!("the limits are now {limits:?}, and approvals are valid for {valid_ms:?} ms"));
        self.bank.policy_changes += 1;
        if feature_level() < FeatureLevels::SERVED.newest {
            self.bank.bound_at_old_level = Some(world().now());
        }
        for owner in ["director-1", "director-2"] {
            let file = self.bank.policy.bindings().to_string();
            let bound = operate(owner, move |node, caller, id| async move {
                let owner: Owner = node.operations.allow(&caller).await?;
                node.operations.set_bindings(&owner, id, PROCESS, &BindingsQuery::default(), file.as_bytes()).await
            });
            if bound.await.is_some() {
                return;
            }
        }
        panic!("two owners cannot change the limits");
    }

    /// After a restore, each limit with a period asks a person until then.
    pub async fn confirm_limits(&self) {
        operate("director-1", |node, caller, id| async move {
            let owner: Owner = node.operations.allow(&caller).await?;
            node.operations.confirm_limits(&owner, id, PROCESS).await
        })
        .await;
    }

    /// The manager leaves, and mostly names the requester as his deputy. Or he comes back.
    pub async fn change_deputy(&mut self) {
        self.is_manager_away = !self.is_manager_away;
        let deputy = self.is_manager_away.then(|| dice().of(&[REQUESTER, REQUESTER, "director-5"]));
        report::note(format_args!("the manager has the deputy {deputy:?}"));
        // After a sign-in, the server knows that an address and an identity id are one person. That changes the command.
        for person in deputy.into_iter().chain([MANAGER]).filter(|_| dice().percent(50)) {
            operate(person, |node, caller, _| async move { Ok(node.api.name_person(&caller, None).await?) }).await;
        }
        operate(MANAGER, move |node, caller, id| async move {
            let human = Human::new(&caller)?;
            let Some(deputy) = deputy else {
                return node.operations.remove_deputy(&human, id, RemoveDeputyRequest { person: None }).await.map(drop);
            };
            let deputy = Assigned::Person(format!("{deputy}@example.com")).into();
            let request = SetDeputyRequest { person: None, deputy, since: None, until: None };
            node.operations.set_deputy(&human, id, request).await.map(drop)
        })
        .await;
    }

    pub async fn cancel(&mut self, case: usize) {
        let Some(run) = self.bank.cases[case].run.id else { return };
        if requests::call(Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "fraud" }))).await.is_ok() {
            self.bank.cases[case].run.is_stopped = true;
            self.bank.mark_case(Feature::Cancellation, case);
        }
    }

    pub async fn erase(&mut self, case: usize) {
        let Run { id: Some(run), has_ended: true, .. } = self.bank.cases[case].run else { return };
        let erased = operate(OPERATOR, move |node, caller, id| async move {
            let request = EraseRunRequest { reason: "asked for".to_owned(), dry_run: false };
            let operator = node.operations.server_operator(&caller)?;
            node.operations.erase_run(&operator, id, run, request).await
        });
        if erased.await.is_some() {
            report::note(format_args!("{run} is erased"));
            world().history.with(|history| history.erased.insert(run.parse().expect("the id of a run")));
            self.bank.erased_runs.insert(run);
            self.bank.mark_case(Feature::Erasure, case);
        }
    }

    /// The index of the last payment that a person has said did not happen.
    pub fn last_wrong_denial(&self) -> Option<usize> {
        self.bank.entries.iter().rposition(|entry| entry.is_paid && entry.is_denied && !entry.is_lost)
    }

    /// The limits release a denied payment only if no retry follows. They must count it again after the correction.
    pub async fn cancel_and_correct_denial(&mut self, case: usize) {
        self.cancel(case).await;
        sleep_ms(faults::CATCH_UP_MS).await;
        self.correct_denial().await;
        budgets::check_usage(&self.bank).await;
    }

    /// An owner finds a payment that a person has denied.
    pub async fn correct_denial(&mut self) {
        let Some(index) = self.last_wrong_denial() else { return };
        let Entry { case, run, order, kind: EntryKind::Call(call), .. } = self.bank.entries[index].clone() else {
            return;
        };
        let has_ended = super::read_run(run).await.is_some_and(|view| !view["run"]["ended"].is_null());
        let settled = operate("director-3", move |node, caller, id| async move {
            let owner: Owner = node.operations.allow(&caller).await?;
            let (step, note) = (call.step(), format!("id: {}", super::transfer_id(index)));
            let request =
                ReconcileCallRequest { step, call: call.number, answer: CallAnswer::Happened, note, dry_run: false };
            node.operations.reconcile_call(&owner, id, run, request).await
        });
        if settled.await.is_some() {
            report::note(format_args!("an owner says that {call:?} of {run} has happened after all"));
            self.settle(case, "director-3", call, &order, CallAnswer::Happened);
            if has_ended {
                rare::reach(RareState::CorrectedAfterEnd);
            }
        }
    }

    /// Minutes or hours pass, often until just before or after a midnight. The bank's calendar ends on Monday.
    pub async fn let_time_pass(&self) {
        let now = world().now().0;
        let [first, last] = self.bank.policy.weekend.midnights.map(|midnight| midnight.plus_ms(0).0);
        let mut times = vec![now + 20 * MINUTE_MS, now + 3 * HOUR_MS, now + 3 * HOUR_MS, now + 7 * HOUR_MS];
        let next = if now < first { first } else { last };
        times.extend([next - 25 * MINUTE_MS, next - 5000, next + 5 * MINUTE_MS]);
        times.retain(|time| (now..last + 20 * HOUR_MS).contains(time));
        if let Some(time) = dice().any(&times) {
            jump_to(Timestamp(time)).await;
        }
    }

    pub async fn upgrade(&mut self) {
        if feature_level() == FeatureLevels::SERVED.newest {
            return;
        }
        report::note(format_args!("FAULT the nodes get the new release"));
        world().release.set(FeatureLevels::SERVED);
        for machine in world().machines.get() {
            drop(machine.stop().await);
            liveness::wait_until_healthy().await;
        }
        let is_raised = || feature_level() == FeatureLevels::SERVED.newest;
        liveness::wait_until(async || is_raised().then_some(()).ok_or_else(|| "the level stays".to_owned())).await;
    }

    pub async fn take_backup(&mut self) {
        let cluster = backup::wait_for_copy().await.cluster().to_owned();
        let at = world().now();
        // The backup must reach past that time.
        backup::wait_for_copy().await;
        report::note(format_args!("a restore can go back to {at}"));
        let runs = self.bank.cases.iter().map(|case| case.run.clone()).collect();
        let store = Arc::new(store::objects(URL).fork());
        self.restore_point = Some(RestorePoint { at, cluster, store, runs, entries: self.bank.entries.clone() });
    }

    /// The cluster is lost. Its backup ends at the restore point, or the operator chooses that time.
    pub async fn restore(&mut self) {
        let point = self.restore_point.take().expect("a backup");
        let ends_there = dice().percent(55);
        if !ends_there {
            backup::wait_for_copy().await;
        }
        world().record.with(|record| record.is_closed = true);
        self.cluster.give_up();
        if ends_there {
            point.cut_backup().await;
        }
        if dice().percent(50) {
            world().release.set(FeatureLevels::SERVED);
        }
        let at = (!ends_there).then_some(point.at);
        let options = |_| RestoreOptions { at, accept_data_loss: true, ..RestoreOptions::latest(world().now()) };
        let new =
            self.cluster.restore(&Backup { url: URL, cluster: point.cluster, since: point.at }, URL, options).await;
        operator::release(new, self.cluster).await;
        liveness::wait_until_healthy().await;
        self.cluster = new;
        self.late_answers.clear();
        self.bank.go_back(&point.runs, &point.entries, !ends_there);
    }
}

impl RestorePoint {
    /// Takes the later files of the backup away, as if they had never arrived. The intent records of calls stay.
    async fn cut_backup(&self) {
        let (live, folder) = (store::objects(URL), self.cluster.as_str().into());
        let later: Vec<_> = live.list(Some(&folder)).try_collect().await.expect("a store in memory");
        for file in later {
            live.delete(&file.location).await.expect("a store in memory");
        }
        let earlier: Vec<_> = self.store.list(Some(&folder)).try_collect().await.expect("a store in memory");
        for file in earlier {
            let content = self.store.get(&file.location).await.expect("a listed file").bytes().await;
            live.put(&file.location, content.expect("a store in memory").into()).await.expect("a store in memory");
        }
    }
}

pub async fn jump_to(time: Timestamp) {
    report::note(format_args!("the clocks jump to {time}"));
    world().skip(Span(u64::try_from(time.0 - world().now().0).unwrap_or(0)));
    sleep_ms(1).await;
}
