//! A first-order transition system, as the solver and the tests' evaluator both read it.

/// An index into [`System::sorts`].
pub type SortId = usize;
/// An index into [`System::symbols`].
pub type SymbolId = usize;
/// An index into [`System::variables`].
pub type VariableId = usize;

/// The sort of formulas.
pub const BOOL: SortId = 0;

/// One file of `proofs/`.
#[derive(Debug, Default)]
pub struct System {
    pub sorts: Vec<Sort>,
    pub symbols: Vec<Symbol>,
    /// Each parameter and each quantifier has its own, so substitution never captures one.
    pub variables: Vec<Variable>,
    pub axioms: Vec<Formula>,
    pub actions: Vec<Action>,
    /// Together they are inductive.
    pub invariants: Vec<Formula>,
    /// Each follows from the invariants.
    pub theorems: Vec<Formula>,
    /// The rules that can be switched off.
    pub rules: Vec<String>,
}

/// A set of any size, finite or not.
#[derive(Debug)]
pub struct Sort {
    pub name: String,
    /// Whether it has a total order.
    pub ordered: bool,
}

/// A function, relation or constant.
#[derive(Debug)]
pub struct Symbol {
    pub name: String,
    pub kind: Kind,
    pub parameters: Vec<VariableId>,
    pub sort: SortId,
    /// Its value in the initial state, unless it is fixed.
    pub initial: Option<Term>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It never changes, and only the axioms say anything about it.
    Fixed,
    State,
    /// A relation whose tuples may be lost at any time.
    Message,
    /// History. No guard reads it, and no assignment to anything but a ghost.
    Ghost,
}

#[derive(Debug)]
pub struct Variable {
    pub name: String,
    pub sort: SortId,
}

#[derive(Debug, Clone)]
pub struct Formula {
    pub name: String,
    pub term: Term,
}

/// One atomic step. Its statements run in order.
#[derive(Debug, Clone)]
pub struct Action {
    pub name: String,
    pub parameters: Vec<VariableId>,
    pub statements: Vec<Statement>,
}

#[derive(Debug, Clone)]
pub enum Statement {
    Require(Term),
    /// A lemma: it is proved at this point, and then assumed.
    Assert(Formula),
    /// Sets `symbol(arguments)` for all values of the variables in `every`, each of which is one of the arguments.
    Assign {
        symbol: SymbolId,
        every: Vec<VariableId>,
        arguments: Vec<Term>,
        value: Term,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Term {
    Variable(VariableId),
    Apply(Operator, Vec<Term>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    Symbol(SymbolId),
    Literal(bool),
    Not,
    And,
    Or,
    If,
    Equal,
    AtMost(SortId),
    ForAll(VariableId),
}

impl Term {
    /// Whether this term or a part of it passes the test.
    pub fn contains(&self, test: &dyn Fn(&Self) -> bool) -> bool {
        test(self) || matches!(self, Self::Apply(_, parts) if parts.iter().any(|part| part.contains(test)))
    }

    pub(super) fn substitute(&self, variables: &[VariableId], values: &[Self]) -> Self {
        match self {
            Self::Variable(id) => {
                variables.iter().position(|one| one == id).map_or(self, |at| &values[at]).clone()
            }
            Self::Apply(operator, parts) => {
                Self::Apply(*operator, parts.iter().map(|part| part.substitute(variables, values)).collect())
            }
        }
    }
}

impl System {
    pub(super) fn sort_of(&self, term: &Term) -> SortId {
        match term {
            Term::Variable(id) => self.variables[*id].sort,
            Term::Apply(Operator::Symbol(id), _) => self.symbols[*id].sort,
            Term::Apply(Operator::If, parts) => self.sort_of(&parts[1]),
            Term::Apply(..) => BOOL,
        }
    }
}
