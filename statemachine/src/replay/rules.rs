//! The rules that releases have added or replaced, in the order of their feature levels. Each comment states the newer rule.

use super::Rule;

/// The id of a group can have spaces.
pub const GROUPS_WITH_SPACES: Rule = Rule::of_catalog(2);
/// The search ignores accents, and finds parts of text without spaces.
pub const SEARCH_TERMS: Rule = Rule::of_shards(2);
/// A shard remembers the files that it has deleted from the store of uploads.
pub const DELETED_FILES: Rule = Rule::of_shards(2);
/// The requester is told when somebody else ends her run.
pub const END_NOTICES: Rule = Rule::of_shards(2);
/// Operators are told of a step whose lease ends again and again, and `get_work` defers it.
pub const REPEATED_LEASES: Rule = Rule::of_shards(2);

/// The catalog counts people, and sorts them by their last sign-in.
pub const PEOPLE_INDEX: Rule = Rule::of_catalog(3);
/// A step whose lease ends again and again is paused.
pub const PAUSES_AFTER_LEASES: Rule = Rule::of_shards(3);
/// The files of refused work are deleted with their run.
pub const ATTACHED_FILES: Rule = Rule::of_shards(3);
/// A late installation of a version keeps the escalation group of a newer role map.
pub const NEWER_ESCALATION_GROUP: Rule = Rule::of_shards(3);
/// Approvals can exclude people and their deputies, so runs record people's other names.
pub const FOUR_EYES: Rule = Rule::of_shards(3);
/// A run with an event that no step awaits counts as stuck.
pub const UNAWAITED_EVENTS: Rule = Rule::of_shards(3);

/// An operator's pause of deletion outlasts the release of a held cluster.
pub const PAUSE_AFTER_RELEASE: Rule = Rule::of_catalog(4);
/// The id of a notification has a digest, so that it stays unique after a recovery.
pub const NOTIFICATION_DIGESTS: Rule = Rule::of_shards(4);
/// Four-eyes rules cover all kinds of steps, and each decision records its rule.
pub const WIDE_FOUR_EYES: Rule = Rule::of_shards(4);
/// The requester and the person who takes a work item are known by their ids, not by their addresses.
pub const REQUESTER_BY_ID: Rule = Rule::of_shards(4);
/// Only owners give the work item of a restricted run to a group.
pub const GROUPS_WIDEN_READERS: Rule = Rule::of_shards(4);
/// The owners of a process get the notices for operators.
pub const OWNER_NOTICES: Rule = Rule::of_shards(4);
/// A start is refused if its business key only looks like another text.
pub const LOOK_ALIKE_KEYS: Rule = Rule::of_shards(4);
/// Runs keep their open comments, and mark a step that was possibly done twice.
pub const FOLLOW_UP: Rule = Rule::of_shards(4);
/// The figures count tokens, and the approvals behind a check.
pub const FIGURE_DETAILS: Rule = Rule::of_shards(4);

/// The catalog records when a signing key was added.
pub const KEY_DATES: Rule = Rule::of_catalog(5);
/// The catalog records who has named a deputy.
pub const DEPUTY_AUTHORS: Rule = Rule::of_catalog(5);
/// The audit log has the release and the skips after a restore.
pub const RESTORE_AUDIT: Rule = Rule::of_catalog(5);
/// A repeated call gets its recorded result, people reconcile unknown outcomes, and all calls are listed.
pub const OUTCOMES: Rule = Rule::of_shards(5);
/// A person gets a step that a gate has blocked after a call.
pub const REOPENED_CALLS: Rule = Rule::of_shards(5);
/// The journal has each receipt.
pub const RECORDED_RECEIPTS: Rule = Rule::of_shards(5);
/// The journal names the restricted tools that a completed step has not called.
pub const OMITTED_TOOLS: Rule = Rule::of_shards(5);
/// An approval allows only the calls that its work item has shown.
pub const SHOWN_CALLS: Rule = Rule::of_shards(5);
/// A refused call flags its run, and the owners are told.
pub const REFUSED_CALL_FLAGS: Rule = Rule::of_shards(5);
/// A work item records who has reassigned it.
pub const CHOOSERS: Rule = Rule::of_shards(5);
/// Runs with gates or tool rules record people's other names, too.
pub const ALIASES_FOR_CALLS: Rule = Rule::of_shards(5);
/// A tick changes fewer runs if their gates are costly.
pub const GATE_COSTS: Rule = Rule::of_shards(5);
/// Only an owner lets a restored run write again.
pub const CONFIRMATIONS: Rule = Rule::of_shards(5);

/// Questions are values, and one table judges their answers. [`questions`](super::questions) has the earlier form.
pub const QUESTIONS: Rule = Rule::of_shards(6);
/// Rules read amounts and case as the bindings declare them, and limits count two spellings of a value.
pub const MONEY: Rule = Rule::of_shards(6);
/// A changed limit takes in earlier calls.
pub const RECOUNTS: Rule = Rule::of_shards(6);
/// Limits count the calls that may have happened without a reservation.
pub const LATE_USES: Rule = Rule::of_shards(6);
/// An approval answers the question of a limit that its page has shown.
pub const SEEN_LIMITS: Rule = Rule::of_shards(6);
/// A person can make a stopped action by hand.
pub const BY_HAND: Rule = Rule::of_shards(6);
/// A call with an intent record of another cluster gets an unknown outcome. A step waits less long for a store.
pub const STORES: Rule = Rule::of_shards(6);
/// An agent or its gateway can withdraw a pending call.
pub const WITHDRAWN_CALLS: Rule = Rule::of_shards(6);
/// Runs record the definitions of tools.
pub const TOOL_DEFINITIONS: Rule = Rule::of_shards(6);
/// The journal has the kind of each refusal.
pub const EXPLAINED_REFUSALS: Rule = Rule::of_shards(6);
/// A call that was refused as ambiguous is made if its claim asks again.
pub const REFUSED_TWINS: Rule = Rule::of_shards(6);
/// The search finds the arguments of calls, except their secrets.
pub const CALL_TERMS: Rule = Rule::of_shards(6);
/// The audit log keeps the calls of an erased run, without its data.
pub const ANONYMOUS_ENTRIES: Rule = Rule::of_shards(6);

/// A person is asked before an action that could repeat an earlier effect.
pub const EARLIER_EFFECTS: Rule = Rule::of_shards(7);
/// The intent record of an action is also listed under its step and tool.
pub const STEP_INTENTS: Rule = Rule::of_shards(7);
/// An approval binds the destination of its call.
pub const DESTINATIONS: Rule = Rule::of_shards(7);
/// The entry of a call names each consent that has caused it.
pub const CONSENTS: Rule = Rule::of_shards(7);
/// Different people can waive the limits of one call.
pub const WAIVERS_BY_LIMIT: Rule = Rule::of_shards(7);
/// An action that is executed by hand names the limits that had stopped it.
pub const BY_HAND_NAMES_LIMITS: Rule = Rule::of_shards(7);
/// The period of a use begins again if a person completes its step once more.
pub const USE_RESTARTS: Rule = Rule::of_shards(7);
/// A skipped action counts again if its call has happened.
pub const SKIP_UNDONE: Rule = Rule::of_shards(7);
/// A repeated proposal keeps the order of keys that people have approved.
pub const APPROVED_KEY_ORDER: Rule = Rule::of_shards(7);
/// A finished action can refer to one that is no longer in the list.
pub const FINISHED_NEEDS_NO_RESULT: Rule = Rule::of_shards(7);
/// An escalation asks about actions if any of them is open, not only the last.
pub const ANY_OPEN_ACTION: Rule = Rule::of_shards(7);
/// The answer about a failed action also returns its step.
pub const RETURN_AFTER_FAILED_ACTION: Rule = Rule::of_shards(7);
/// A question stores no text if an unconfirmed definition has masked its values.
pub const NO_TEXT_WITH_POSSIBLE_SECRETS: Rule = Rule::of_shards(7);
/// The node checks a correction against the tool's schema, and the shard no longer does.
pub const CORRECTIONS_CHECKED_BY_NODE: Rule = Rule::of_shards(7);
/// Under `protected: full`, nobody approves a value that she has typed.
pub const CORRECTORS_EXCLUDED: Rule = Rule::of_shards(7);
/// The renewal of an approval needs the rights of that approval.
pub const FOUR_EYES_FOR_RENEWALS: Rule = Rule::of_shards(7);

/// Bindings with calls, webhooks for events or four eyes have closed defaults. [`level_7`](super::level_7) gives them to older ones.
pub const CLOSED_BINDINGS: Rule = Rule::of_catalog(8);
/// Each end of a person's sessions is later than the previous one.
pub const SIGN_OUTS: Rule = Rule::of_catalog(8);
/// A live run with calls excludes its requester from each approval.
pub const REQUESTER_EXCLUDED: Rule = Rule::of_shards(8);
/// Not even an owner starts an older version that lacks a step with four eyes.
pub const STARTS_NEED_FOUR_EYES: Rule = Rule::of_shards(8);
/// The answer to a payment without a rule of success has an unknown outcome.
pub const UNJUDGED_PAYMENTS: Rule = Rule::of_shards(8);
/// An earlier effect of any step or tool stops a call, also one of another cluster. An intent record names the call that is sent.
pub const EFFECTS_OF_RUN: Rule = Rule::of_shards(8);
/// An action whose references resolve to the arguments of another one has its own idempotency key.
pub const RESOLVED_COPIES: Rule = Rule::of_shards(8);
/// A corrected call stands for the agent's proposal only while the agent does not propose both.
pub const STAND_INS: Rule = Rule::of_shards(8);
/// An approval is valid for no longer than its page said.
pub const SHOWN_VALIDITY: Rule = Rule::of_shards(8);
/// The sums of a step leave out the calls that did not happen.
pub const COUNTED_SUMS: Rule = Rule::of_shards(8);
/// A changed limit also takes in the open actions of a step that a person has completed.
pub const RECOUNTED_TAKEOVERS: Rule = Rule::of_shards(8);
