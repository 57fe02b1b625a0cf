//! The induction, as SMT-LIB queries.

use super::solver::Answer;
use super::system::{Action, BOOL, Kind, Operator, SortId, Statement, SymbolId, System, Term, VariableId};

/// One thing that the solver has to confirm.
pub(super) struct Query {
    /// Such as "commit keeps leader-completeness".
    pub(super) claim: String,
    /// The answer that confirms it.
    pub(super) expected: Answer,
    pub(super) script: String,
}

/// The axioms have a model, the invariants hold at first and imply the theorems, and every step keeps them.
pub(super) fn queries(system: &System) -> Vec<Query> {
    let mut before = Script::new(system);
    let mut queries = vec![before.satisfiable("the axioms are consistent".into())];
    let initial = before.clone().initialise();
    for invariant in &system.invariants {
        queries.push(initial.implies(format!("the initial state has {}", invariant.name), &invariant.term));
        before.assert(&invariant.term);
    }
    for theorem in &system.theorems {
        queries.push(before.implies(format!("the invariants imply {}", theorem.name), &theorem.term));
    }
    let mut steps = vec![("losing messages", before.clone().lose_messages())];
    steps.extend(
        system.actions.iter().map(|action| (&*action.name, before.clone().run(action, &mut queries))),
    );
    for (name, after) in steps {
        // An invariant that reads nothing that the step assigns is the same formula before and after it.
        for invariant in
            system.invariants.iter().filter(|one| after.term(&one.term) != before.term(&one.term))
        {
            queries.push(after.implies(format!("{name} keeps {}", invariant.name), &invariant.term));
        }
    }
    queries
}

/// Splits `forall X. a -> b and c` in two. Each part has fewer variables for the solver to instantiate.
fn conjuncts(formula: &Term) -> Vec<Term> {
    match formula {
        Term::Apply(Operator::And, parts) => parts.iter().flat_map(conjuncts).collect(),
        Term::Apply(operator @ (Operator::Or | Operator::ForAll(_)), parts) => {
            let (last, others) = parts.split_last().expect("both operators have operands");
            conjuncts(last).into_iter().map(|one| Term::Apply(*operator, [others, &[one]].concat())).collect()
        }
        _ => vec![formula.clone()],
    }
}

/// Declarations and assertions. Each assignment defines a new version of its symbol: `log.0`, `log.1`.
#[derive(Clone)]
struct Script<'a> {
    system: &'a System,
    versions: Vec<usize>,
    text: String,
}

fn apply(function: &str, arguments: &[String]) -> String {
    if arguments.is_empty() { function.into() } else { format!("({function} {})", arguments.join(" ")) }
}

impl<'a> Script<'a> {
    /// Any state, under the axioms.
    fn new(system: &'a System) -> Self {
        let mut script = Self { system, versions: vec![0; system.symbols.len()], text: String::new() };
        for id in (0..system.sorts.len()).filter(|&id| id != BOOL) {
            let (sort, le) = (script.sort(id), script.at_most(id));
            script.text += &format!("(declare-sort {sort} 0)\n");
            if system.sorts[id].ordered {
                let xy = format!("(x {sort}) (y {sort})");
                script.text += &format!(
                    "(declare-fun {le} ({sort} {sort}) Bool)\n\
                     (assert (forall ({xy}) (or ({le} x y) ({le} y x))))\n\
                     (assert (forall ({xy}) (=> (and ({le} x y) ({le} y x)) (= x y))))\n\
                     (assert (forall ({xy} (z {sort})) (=> (and ({le} x y) ({le} y z)) ({le} x z))))\n"
                );
            }
        }
        (0..system.symbols.len()).for_each(|id| script.declare(id));
        system.axioms.iter().for_each(|axiom| script.assert(&axiom.term));
        script
    }

    fn initialise(mut self) -> Self {
        for (id, symbol) in self.system.symbols.iter().enumerate() {
            if let Some(value) = &symbol.initial {
                self.redefine(id, &self.term(value));
            }
        }
        self
    }

    /// Adds a query to `lemmas` for each `assert`.
    fn run(mut self, action: &Action, lemmas: &mut Vec<Query>) -> Self {
        for &parameter in &action.parameters {
            self.text += &format!("(declare-const {})\n", self.binding(parameter));
        }
        for statement in &action.statements {
            match statement {
                Statement::Require(guard) => self.assert(guard),
                Statement::Assert(lemma) => {
                    lemmas.push(self.implies(format!("{} has {}", action.name, lemma.name), &lemma.term));
                    self.assert(&lemma.term);
                }
                Statement::Assign { symbol, every, arguments, value } => {
                    let (mut value, old) = (value.clone(), self.at_parameters(*symbol));
                    for (argument, &parameter) in
                        arguments.iter().zip(&self.system.symbols[*symbol].parameters)
                    {
                        let parameter = Term::Variable(parameter);
                        value = match argument {
                            Term::Variable(id) if every.contains(id) => {
                                value.substitute(&[*id], &[parameter])
                            }
                            _ => {
                                let is_assigned =
                                    Term::Apply(Operator::Equal, vec![parameter, argument.clone()]);
                                Term::Apply(Operator::If, vec![is_assigned, value, old.clone()])
                            }
                        };
                    }
                    self.redefine(*symbol, &self.term(&value));
                }
            }
        }
        self
    }

    /// Intersects each message relation with an arbitrary one.
    fn lose_messages(mut self) -> Self {
        for (id, _) in self.system.symbols.iter().enumerate().filter(|(_, one)| one.kind == Kind::Message) {
            let sent = self.term(&self.at_parameters(id));
            self.versions[id] += 1;
            self.declare(id);
            self.redefine(id, &apply("and", &[sent, self.term(&self.at_parameters(id))]));
        }
        self
    }

    fn satisfiable(&self, claim: String) -> Query {
        Query { claim, expected: Answer::Sat, script: format!("{}(check-sat)\n", self.text) }
    }

    fn implies(&self, claim: String, goal: &Term) -> Query {
        let script = format!("{}(assert (not {}))\n(check-sat)\n", self.text, self.term(goal));
        Query { claim, expected: Answer::Unsat, script }
    }

    fn assert(&mut self, formula: &Term) {
        for conjunct in conjuncts(formula) {
            self.text += &format!("(assert {})\n", self.term(&conjunct));
        }
    }

    fn declare(&mut self, id: SymbolId) {
        let symbol = &self.system.symbols[id];
        let sorts: Vec<_> =
            symbol.parameters.iter().map(|&one| self.sort(self.system.variables[one].sort)).collect();
        self.text +=
            &format!("(declare-fun {} ({}) {})\n", self.symbol(id), sorts.join(" "), self.sort(symbol.sort));
    }

    fn redefine(&mut self, id: SymbolId, body: &str) {
        self.versions[id] += 1;
        let symbol = &self.system.symbols[id];
        let (parameters, sort) = (self.bindings(&symbol.parameters), self.sort(symbol.sort));
        self.text += &format!("(define-fun {} {parameters} {sort} {body})\n", self.symbol(id));
    }

    fn at_parameters(&self, id: SymbolId) -> Term {
        let parameters = self.system.symbols[id].parameters.iter().copied();
        Term::Apply(Operator::Symbol(id), parameters.map(Term::Variable).collect())
    }

    fn term(&self, term: &Term) -> String {
        let (operator, parts) = match term {
            Term::Variable(id) => return self.variable(*id),
            Term::Apply(operator, parts) => (operator, parts),
        };
        let function = match *operator {
            Operator::Symbol(id) => self.symbol(id),
            Operator::Literal(value) => value.to_string(),
            Operator::Not => "not".into(),
            Operator::And => "and".into(),
            Operator::Or => "or".into(),
            Operator::If => "ite".into(),
            Operator::Equal => "=".into(),
            Operator::AtMost(sort) => self.at_most(sort),
            Operator::ForAll(variable) => format!("forall {}", self.bindings(&[variable])),
        };
        apply(&function, &parts.iter().map(|part| self.term(part)).collect::<Vec<_>>())
    }

    fn sort(&self, id: SortId) -> String {
        if id == BOOL { "Bool".into() } else { format!("${}", self.system.sorts[id].name) }
    }

    fn at_most(&self, id: SortId) -> String {
        format!("{}<=", self.system.sorts[id].name)
    }

    fn symbol(&self, id: SymbolId) -> String {
        format!("{}.{}", self.system.symbols[id].name, self.versions[id])
    }

    fn variable(&self, id: VariableId) -> String {
        format!("{}?{id}", self.system.variables[id].name)
    }

    fn binding(&self, id: VariableId) -> String {
        format!("{} {}", self.variable(id), self.sort(self.system.variables[id].sort))
    }

    fn bindings(&self, ids: &[VariableId]) -> String {
        format!("({})", ids.iter().map(|&id| format!("({})", self.binding(id))).collect::<Vec<_>>().join(" "))
    }
}
