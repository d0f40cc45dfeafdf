//! The data types of a valid document.
//!
//! [`Document::read`] returns them only for a file without issues. Every [`StepIndex`] is then in range, and every
//! [`DataPath`] names a declared field.

use serde::{Deserialize, Serialize};

use crate::json::{Number, Object, Value};
use crate::time::Span;

/// Index of a step in [`Process::steps`].
pub type StepIndex = usize;

/// A valid `PROCESS.md` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The process that the frontmatter defines.
    pub process: Process,
    /// The text after the closing `---` line, exactly as written (BODY-EXACT).
    pub body: String,
    /// SHA-256 of the frontmatter and the body, in lower-case hexadecimal (§6.5, HASH-INPUT).
    pub hash: String,
    /// Parts of the file that are valid but probably wrong. They do not prevent publication.
    pub warnings: Vec<Issue>,
}

/// An error or a warning about a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issue {
    /// The position in the frontmatter, such as `steps[0].next[1].to`.
    pub path: String,
    /// What is wrong and how to fix it.
    pub message: String,
    /// The number of the line in the file, if the issue belongs to one.
    pub line: Option<usize>,
}

impl Issue {
    const LINE: &str = "line ";

    /// Splits the text of an issue into its line number and the rest. `None` if it names no line.
    pub fn split_line(text: &str) -> Option<(usize, &str)> {
        let (line, rest) = text.strip_prefix(Self::LINE)?.split_once(": ")?;
        Some((line.parse().ok()?, rest))
    }
}

impl std::fmt::Display for Issue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(line) = self.line {
            write!(f, "{}{line}: ", Self::LINE)?;
        }
        write!(f, "{}: {}", self.path, self.message)
    }
}

/// A validated process definition (§2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// Lower-case letters, digits and hyphens, such as `supplier-onboarding`.
    pub name: String,
    /// Says what the process does and when to start it.
    pub description: String,
    /// The fields that a caller sends to start a run.
    pub inputs: Fields,
    /// External systems that the agents and people need access to (`requires.systems`). May be empty.
    pub systems: Vec<String>,
    /// The steps in file order. A run starts at the first one.
    pub steps: Vec<Step>,
}

/// The declaration of `inputs` or `output` (§2.3).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fields {
    /// The declared fields in file order.
    pub declared: Vec<Field>,
    /// The declaration as written in the file, or `None` if the file has no such key (REQ-NULL).
    pub source: Option<Object>,
}

/// A declared field of `inputs` or `output`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    /// The key under which callers send the value.
    pub name: String,
    /// Decides which values are valid.
    pub schema: ValueSchema,
}

/// The type and constraints of a field or of a list element.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueSchema {
    /// The type that the value must have.
    pub kind: FieldType,
    /// Whether the field may be omitted. Has no effect on list elements.
    pub optional: bool,
    /// The allowed values, or `None` if the field does not limit them.
    pub one_of: Option<Vec<Value>>,
    /// The type and constraints of each list element, or `None` if elements may be anything.
    pub items: Option<Box<ValueSchema>>,
}

/// The type of a field (§2.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FieldType {
    /// Text, which may be empty.
    String,
    /// A JSON number, which keeps every digit.
    Number,
    /// `true` or `false`.
    Boolean,
    /// A calendar date, `YYYY-MM-DD`.
    Date,
    /// An RFC 3339 timestamp with a UTC offset.
    Datetime,
    /// A JSON array.
    List,
    /// A JSON object with any content.
    Object,
    /// The e-mail address of a person.
    Person,
}

/// A step of a process (§2.2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Unique within the process.
    pub id: String,
    /// Says who completes the step, and holds the keys that this kind allows.
    pub kind: StepKind,
    /// The parallel branch that contains the step, if any (profile-parallel §2).
    pub branch: Option<Branch>,
}

/// Identifies one branch of a parallel step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// The `parallel:` step that starts the branch.
    pub parallel: StepIndex,
    /// The first step of the branch.
    pub entry: StepIndex,
}

/// The kind of a step with its settings (§2.2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepKind {
    /// An agent does the work (`agent:`).
    Agent(Work),
    /// A person does the work (`task:`).
    Task {
        /// Who may complete the task.
        person: Assignee,
        /// The instructions and the required result.
        work: Work,
    },
    /// A person approves or rejects (`approve:`).
    Approve {
        /// Describes what the person approves.
        text: String,
        /// Who may decide.
        person: Assignee,
        /// The step is overdue when this time has passed since it became ready.
        due: Option<Span>,
        /// Where the run continues after an approval.
        next: Target,
        /// Where the run continues after a rejection. `None` ends the run with outcome `rejected`.
        on_reject: Option<StepIndex>,
    },
    /// The server waits for a fixed time (`wait:`).
    Wait {
        /// The time to wait.
        span: Span,
        /// Where the run continues afterwards.
        next: Target,
    },
    /// The server waits until a time that run data contains (`wait_until:`).
    WaitUntil {
        /// The path to the `datetime` value.
        at: DataPath,
        /// Where the run continues afterwards.
        next: Target,
    },
    /// The server waits for an event (`wait_for:`).
    WaitFor {
        /// The name of the event.
        event: String,
        /// The longest time to wait. `None` waits without a limit.
        timeout: Option<Span>,
        /// Where the run continues after the event.
        next: Target,
        /// Where the run continues after the timeout. Equals `next` if the file has no `on_timeout`.
        on_timeout: Target,
    },
    /// The run ends (`finish:`).
    Finish {
        /// The outcome of the run, such as `onboarded`.
        outcome: String,
    },
    /// Several branches start at once (`parallel:`, profile-parallel §1).
    Parallel {
        /// The first step of each branch, in the order of the list.
        branches: Vec<StepIndex>,
        /// Where the run continues when all branches have joined.
        next: StepIndex,
    },
}

/// The instructions of an agent or task step, and the result that it requires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Work {
    /// Tells the agent or person in plain language what to do.
    pub instructions: String,
    /// The fields that a submission must contain.
    pub output: Fields,
    /// The kinds of evidence that a submission must attach, as written. `None` if the file has no such key.
    pub evidence: Option<Vec<EvidenceKind>>,
    /// Where the run continues afterwards.
    pub next: Next,
    /// The step is overdue when this time has passed since it became ready.
    pub due: Option<Span>,
    /// Questions that a model answers about each submission (profile-check).
    pub check: Option<Check>,
}

/// Where a run continues after an agent or task step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Next {
    /// The target that `next` names, or the following step if the file has no `next`.
    One(Target),
    /// The agent or person chooses one of these routes, which are in file order.
    Choice(Vec<Route>),
}

/// One of the routes that an agent or person can choose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Where the run continues on this route.
    pub to: Target,
    /// Says in plain language when to choose this route. The server does not enforce it.
    pub when: Option<String>,
}

/// The end of an edge between steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// The run continues at this step.
    Step(StepIndex),
    /// The current branch is finished (`join`, profile-parallel §2).
    Join,
}

/// Who completes a task or approval (`person:`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Assignee {
    /// A member of the group that the role is mapped to at import.
    Role(String),
    /// The person who started the run.
    Initiator,
    /// The person whose address run data contains at this path.
    Path(DataPath),
}

/// A path to a value in run data (ROLE-PATH).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataPath {
    /// `inputs.<field>`
    Input(String),
    /// `steps.<id>.output.<field>`
    Output {
        /// The step that produces the output.
        step: StepIndex,
        /// The name of the output field.
        field: String,
    },
}

/// The kind of an evidence item (§5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EvidenceKind {
    /// An uploaded file.
    File,
    /// A URL or document number, which the server does not verify.
    Link,
}

/// The keys `check` and `advisory` of a step (profile-check §2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The questions in file order.
    pub questions: Vec<Question>,
    /// Whether the server only records the answers, and accepts the submission in any case.
    pub advisory: bool,
}

/// A question that a model answers about a submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The question in plain language.
    pub ask: String,
    /// The possible answers, and which of them pass.
    pub kind: QuestionKind,
}

/// The possible answers to a question. Thresholds are exact decimals from 0 to 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuestionKind {
    /// The model answers with the probability of "yes".
    YesNo {
        /// The answer passes at or above this probability. `None` selects the server's default.
        pass: Option<Number>,
        /// The answer fails below this probability. `None` means that it fails whenever it does not pass.
        fail: Option<Number>,
    },
    /// The model chooses one of several named answers. An answer in neither `pass` nor `unsure` fails.
    Choice {
        /// The name and description of each answer, in file order.
        one_of: Vec<(String, String)>,
        /// The names of the answers that pass.
        pass: Vec<String>,
        /// The names of the answers that need a decision by a person.
        unsure: Vec<String>,
        /// Below this confidence, a person decides.
        confidence: Option<Number>,
    },
    /// The model chooses a level on a scale.
    Rubric {
        /// The descriptions of the levels, from worst to best.
        levels: Vec<String>,
        /// The index of the lowest level that passes.
        pass: usize,
        /// Below this confidence, a person decides.
        confidence: Option<Number>,
    },
}
