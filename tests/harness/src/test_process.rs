//! The processes that the load runs.

/// A process file, and the group of each of its roles.
pub struct TestProcess {
    pub text: &'static str,
    /// `ROLE=GROUP`, as `quorate process publish --role` takes it.
    pub roles: &'static [&'static str],
}

/// The name of all processes: a server has one of them.
pub const NAME: &str = "load-test";
pub const APPROVERS: &str = "g_approvers";

/// Two steps for agents.
pub const AGENTS_ONLY: TestProcess = TestProcess {
    text: "---
name: load-test
description: Two steps for agents, for load tests.
inputs: { tag: string }
steps:
  - id: first
    agent: Return a number.
    output: { number: number }
  - id: second
    agent: Confirm that the number was returned.
  - id: done
    finish: done
---
Created by the load generator.
",
    roles: &[],
};

/// An agent changes the run's data while a person approves them.
pub const WITH_APPROVAL: TestProcess = TestProcess {
    text: "---
name: load-test
description: Steps for agents and people, for fault tests.
inputs: { tag: string }
steps:
  - id: both
    parallel: [first, approve]
    next: second
  - id: first
    agent: Return a number.
    output: { number: number }
    next: join
  - id: approve
    person: approver
    approve: Approve any number.
    next: join
  - id: second
    agent: Confirm that the number was returned.
  - id: done
    finish: done
---
Created by the load generator.
",
    roles: &["approver=g_approvers"],
};

/// A decision of the person in the inputs.
pub const WITH_OWNER: TestProcess = TestProcess {
    text: "---
name: load-test
description: A step for one person, for tests of listeners.
inputs: { owner: person }
steps:
  - id: confirm
    person: inputs.owner
    task: Confirm that you got the work.
  - id: done
    finish: done
---
Created by the load generator.
",
    roles: &[],
};
