//! Parses and type-checks a file of `proofs/`. `specs/specifications/proofs.md` describes the notation.

use std::collections::BTreeMap;
use std::mem::take;

use super::system::Operator::{self, And, AtMost, Equal, ForAll, If, Literal, Not, Or};
use super::system::{
    Action, BOOL, Formula, Kind, Sort, SortId, Statement, Symbol, System, Term, Variable, VariableId,
};

type Parsed<T> = Result<T, String>;

/// Leaves out the statements of the rule `without`. An error starts with its line number.
pub fn parse(text: &str, without: Option<&str>) -> Parsed<System> {
    let mut parser = Parser { tokens: tokens(text), without, ..Parser::default() };
    parser.system.sorts.push(Sort { name: "bool".into(), ordered: false });
    while parser.at < parser.tokens.len() {
        parser.declaration().map_err(|error| format!("line {}: {error}", parser.tokens[parser.at - 1].0))?;
        parser.scope.clear();
    }
    if parser.system.theorems.is_empty() {
        return Err("there is no theorem".into());
    }
    Ok(parser.system)
}

/// Each with its line number.
fn tokens(text: &str) -> Vec<(usize, &str)> {
    let mut tokens = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let mut rest = line.trim_start();
        while let Some(first) = rest.chars().next().filter(|&first| first != '#') {
            let length = if first.is_ascii_alphabetic() {
                rest.find(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c)).unwrap_or(rest.len())
            } else if [":=", "!=", "<=", "->"].iter().any(|operator| rest.starts_with(operator)) {
                2
            } else {
                first.len_utf8()
            };
            tokens.push((number, &rest[..length]));
            rest = rest[length..].trim_start();
        }
    }
    tokens
}

fn not(term: Term) -> Term {
    Term::Apply(Not, vec![term])
}

fn for_all(variables: &[VariableId], body: Term) -> Term {
    variables.iter().rfold(body, |body, &variable| Term::Apply(ForAll(variable), vec![body]))
}

#[derive(Default)]
struct Parser<'a> {
    tokens: Vec<(usize, &'a str)>,
    at: usize,
    without: Option<&'a str>,
    has_left_out: bool,
    system: System,
    /// The sort of each name that `variables` has declared.
    declared: BTreeMap<&'a str, SortId>,
    /// The parameters and the body of each symbol and definition.
    functions: BTreeMap<&'a str, (Vec<VariableId>, Term)>,
    procedures: Vec<Action>,
    /// Parameters and quantified variables.
    scope: Vec<VariableId>,
    /// The variables of the current formula that nothing binds.
    free: Vec<VariableId>,
}

/// Declarations and statements.
impl<'a> Parser<'a> {
    fn declaration(&mut self) -> Parsed<()> {
        match self.next()? {
            "sort" => {
                let sort = Sort { name: self.name()?.into(), ordered: self.accept("ordered") };
                self.system.sorts.push(sort);
            }
            "variables" => {
                let names = self.list(":", Self::name)?;
                let sort = self.sort()?;
                self.declared.extend(names.into_iter().map(|name| (name, sort)));
            }
            "fixed" => self.symbol(Kind::Fixed)?,
            "state" => self.symbol(Kind::State)?,
            "message" => self.symbol(Kind::Message)?,
            "ghost" => self.symbol(Kind::Ghost)?,
            "define" => {
                let (name, parameters) = (self.name()?, self.parameters()?);
                self.expect("=")?;
                let body = self.closed_term()?;
                self.define(name, parameters, body)?;
            }
            "action" => {
                let action = self.action()?;
                // An action that lacks a rule comes first, so that its proof fails early.
                let at = if take(&mut self.has_left_out) { 0 } else { self.system.actions.len() };
                self.system.actions.insert(at, action);
            }
            "procedure" => {
                let procedure = self.action()?;
                self.procedures.push(procedure);
            }
            "axiom" => {
                let axiom = self.named_formula()?;
                self.check_fixed(&axiom.term)?;
                self.system.axioms.push(axiom);
            }
            "invariant" => self.named_formula().map(|formula| self.system.invariants.push(formula))?,
            "theorem" => self.named_formula().map(|formula| self.system.theorems.push(formula))?,
            other => return Err(format!("expected a declaration, found `{other}`")),
        }
        Ok(())
    }

    fn symbol(&mut self, kind: Kind) -> Parsed<()> {
        let (name, parameters) = (self.name()?, self.parameters()?);
        let sort = if kind != Kind::Message && self.accept(":") { self.sort()? } else { BOOL };
        let mut initial = None;
        if kind != Kind::Fixed {
            let value =
                if self.accept("=") { self.closed_term()? } else { Term::Apply(Literal(false), vec![]) };
            self.check_sort(&value, sort)?;
            self.check_fixed(&value)?;
            initial = Some(value);
        }
        let arguments = parameters.iter().copied().map(Term::Variable).collect();
        let body = Term::Apply(Operator::Symbol(self.system.symbols.len()), arguments);
        self.define(name, parameters.clone(), body)?;
        self.system.symbols.push(Symbol { name: name.into(), kind, parameters, sort, initial });
        Ok(())
    }

    fn define(&mut self, name: &'a str, parameters: Vec<VariableId>, body: Term) -> Parsed<()> {
        let earlier = self.functions.insert(name, (parameters, body));
        earlier.map_or(Ok(()), |_| Err(format!("`{name}` is declared twice")))
    }

    fn action(&mut self) -> Parsed<Action> {
        let mut action =
            Action { name: self.name()?.into(), parameters: self.parameters()?, statements: vec![] };
        self.expect("{")?;
        while !self.accept("}") {
            let rules = if self.accept("[") { self.list("]", Self::name)? } else { vec![] };
            let statements = match self.procedures.clone().iter().find(|one| self.accept(&one.name)) {
                Some(procedure) => self.call(procedure)?,
                None => vec![self.statement()?],
            };
            if self.without.is_some_and(|rule| rules.contains(&rule)) {
                self.has_left_out = true;
            } else {
                action.statements.extend(statements);
            }
            self.system.rules.extend(rules.into_iter().map(String::from));
        }
        self.system.rules.sort();
        self.system.rules.dedup();
        Ok(action)
    }

    /// The procedure's statements. Its arguments must be parameters, since any other term could change while it runs.
    fn call(&mut self, procedure: &Action) -> Parsed<Vec<Statement>> {
        let values = self.arguments(&procedure.name, &procedure.parameters)?;
        if !values.iter().all(|value| matches!(value, Term::Variable(id) if self.scope.contains(id))) {
            return Err("the arguments of a procedure must be parameters".into());
        }
        let mut statements = procedure.statements.clone();
        let substitute = |term: &mut Term| *term = term.substitute(&procedure.parameters, &values);
        for statement in &mut statements {
            match statement {
                Statement::Require(term) | Statement::Assert(Formula { term, .. }) => substitute(term),
                Statement::Assign { arguments, value, .. } => {
                    arguments.iter_mut().chain([value]).for_each(substitute)
                }
            }
        }
        Ok(statements)
    }

    fn statement(&mut self) -> Parsed<Statement> {
        if self.accept("assert") {
            return self.named_formula().map(Statement::Assert);
        }
        if self.accept("require") {
            let guard = self.formula()?;
            self.check_no_ghost(&guard)?;
            return Ok(Statement::Require(guard));
        }
        let (symbol, arguments) = match self.atom()? {
            Term::Apply(Operator::Symbol(id), parts) if self.system.symbols[id].kind != Kind::Fixed => {
                (id, parts)
            }
            _ => return Err("only a state, a message or a ghost can be assigned".into()),
        };
        let every = take(&mut self.free);
        for variable in every.iter().copied().map(Term::Variable) {
            if !arguments.iter().filter(|one| one.contains(&|part| *part == variable)).eq([&variable]) {
                return Err("a variable to the left of `:=` must be exactly one of the arguments".into());
            }
        }
        self.expect(":=")?;
        self.scope.extend(&every);
        let value = self.closed_term()?;
        self.scope.retain(|variable| !every.contains(variable));
        self.check_sort(&value, self.system.symbols[symbol].sort)?;
        if self.system.symbols[symbol].kind != Kind::Ghost {
            arguments.iter().chain([&value]).try_for_each(|term| self.check_no_ghost(term))?;
        }
        Ok(Statement::Assign { symbol, every, arguments, value })
    }

    /// Brings them into scope.
    fn parameters(&mut self) -> Parsed<Vec<VariableId>> {
        if self.accept("(") { self.list(")", Self::binding) } else { Ok(vec![]) }
    }

    /// `name: sort`, or a name that `variables` has declared.
    fn binding(&mut self) -> Parsed<VariableId> {
        let name = self.name()?;
        let sort = if self.accept(":") { self.sort()? } else { self.declared_sort(name)? };
        let id = self.variable(name, sort);
        self.scope.push(id);
        Ok(id)
    }

    fn variable(&mut self, name: &str, sort: SortId) -> VariableId {
        self.system.variables.push(Variable { name: name.into(), sort });
        self.system.variables.len() - 1
    }

    fn declared_sort(&self, name: &str) -> Parsed<SortId> {
        self.declared.get(name).copied().ok_or_else(|| format!("`{name}` is not declared"))
    }

    fn sort(&mut self) -> Parsed<SortId> {
        let name = self.name()?;
        self.system
            .sorts
            .iter()
            .position(|sort| sort.name == name)
            .ok_or_else(|| format!("`{name}` is not a sort"))
    }
}

/// Terms, from the operator that binds least.
impl Parser<'_> {
    fn named_formula(&mut self) -> Parsed<Formula> {
        let name = self.name()?.into();
        self.expect(":")?;
        Ok(Formula { name, term: self.formula()? })
    }

    /// It must hold for all values of its free variables.
    fn formula(&mut self) -> Parsed<Term> {
        let body = self.term()?;
        self.check_sort(&body, BOOL)?;
        Ok(for_all(&take(&mut self.free), body))
    }

    fn closed_term(&mut self) -> Parsed<Term> {
        let term = self.term()?;
        let unbound = self.free.first().map(|&id| &self.system.variables[id].name);
        unbound.map_or(Ok(term), |name| Err(format!("`{name}` needs a quantifier")))
    }

    fn term(&mut self) -> Parsed<Term> {
        let left = self.chain("or", Or, |parser| parser.chain("and", And, Self::comparison))?;
        if !self.accept("->") {
            return Ok(left);
        }
        let parts = vec![self.connect(Not, vec![left])?, self.term()?];
        self.connect(Or, parts)
    }

    fn chain(&mut self, word: &str, operator: Operator, part: fn(&mut Self) -> Parsed<Term>) -> Parsed<Term> {
        let mut parts = vec![part(self)?];
        while self.accept(word) {
            parts.push(part(self)?);
        }
        if parts.len() == 1 { Ok(parts.remove(0)) } else { self.connect(operator, parts) }
    }

    fn connect(&self, operator: Operator, parts: Vec<Term>) -> Parsed<Term> {
        parts.iter().try_for_each(|part| self.check_sort(part, BOOL))?;
        Ok(Term::Apply(operator, parts))
    }

    fn comparison(&mut self) -> Parsed<Term> {
        if self.accept("not") {
            let term = self.comparison()?;
            return self.connect(Not, vec![term]);
        }
        let left = self.atom()?;
        let Some(operator) = ["=", "!=", "<=", "<"].into_iter().find(|operator| self.accept(operator)) else {
            return Ok(left);
        };
        let (sort, right) = (self.system.sort_of(&left), self.atom()?);
        self.check_sort(&right, sort)?;
        match operator {
            "=" => Ok(Term::Apply(Equal, vec![left, right])),
            "!=" => Ok(not(Term::Apply(Equal, vec![left, right]))),
            _ if !self.system.sorts[sort].ordered => Err(format!("`{operator}` needs an ordered sort")),
            "<=" => Ok(Term::Apply(AtMost(sort), vec![left, right])),
            _ => Ok(not(Term::Apply(AtMost(sort), vec![right, left]))),
        }
    }

    fn atom(&mut self) -> Parsed<Term> {
        match self.next()? {
            word @ ("true" | "false") => Ok(Term::Apply(Literal(word == "true"), vec![])),
            "(" => self.term_before(")"),
            "if" => {
                let parts = vec![self.term_before("then")?, self.term_before("else")?, self.term()?];
                self.check_sort(&parts[0], BOOL)?;
                self.check_sort(&parts[2], self.system.sort_of(&parts[1]))?;
                Ok(Term::Apply(If, parts))
            }
            word @ ("forall" | "exists") => {
                let (variables, body) = (self.list(".", Self::binding)?, self.term()?);
                self.check_sort(&body, BOOL)?;
                self.scope.retain(|variable| !variables.contains(variable));
                Ok(if word == "forall" {
                    for_all(&variables, body)
                } else {
                    not(for_all(&variables, not(body)))
                })
            }
            name => self.reference(name),
        }
    }

    fn reference(&mut self, name: &str) -> Parsed<Term> {
        let mut visible = self.free.iter().chain(&self.scope);
        if let Some(&id) = visible.rfind(|&&id| self.system.variables[id].name == name) {
            return Ok(Term::Variable(id));
        }
        let Some((parameters, body)) = self.functions.get(name).cloned() else {
            let id = self.variable(name, self.declared_sort(name)?);
            self.free.push(id);
            return Ok(Term::Variable(id));
        };
        Ok(body.substitute(&parameters, &self.arguments(name, &parameters)?))
    }

    fn arguments(&mut self, name: &str, parameters: &[VariableId]) -> Parsed<Vec<Term>> {
        let arguments = if self.accept("(") { self.list(")", Self::term)? } else { vec![] };
        if arguments.len() != parameters.len() {
            return Err(format!(
                "`{name}` has {} arguments, and needs {}",
                arguments.len(),
                parameters.len()
            ));
        }
        for (argument, &parameter) in arguments.iter().zip(parameters) {
            self.check_sort(argument, self.system.variables[parameter].sort)?;
        }
        Ok(arguments)
    }

    fn term_before(&mut self, end: &str) -> Parsed<Term> {
        let term = self.term()?;
        self.expect(end).map(|()| term)
    }

    fn check_sort(&self, term: &Term, sort: SortId) -> Parsed<()> {
        let [expected, found] = [sort, self.system.sort_of(term)].map(|id| &self.system.sorts[id].name);
        if expected == found { Ok(()) } else { Err(format!("expected the sort {expected}, found {found}")) }
    }

    fn check_fixed(&self, term: &Term) -> Parsed<()> {
        self.forbid(
            term,
            |kind| kind != Kind::Fixed,
            "an axiom or an initial value may read only what is fixed",
        )
    }

    fn check_no_ghost(&self, term: &Term) -> Parsed<()> {
        self.forbid(term, |kind| kind == Kind::Ghost, "an action may read a ghost only to assign a ghost")
    }

    fn forbid(&self, term: &Term, is_forbidden: fn(Kind) -> bool, error: &str) -> Parsed<()> {
        let reads = term.contains(&|part| match part {
            Term::Apply(Operator::Symbol(id), _) => is_forbidden(self.system.symbols[*id].kind),
            _ => false,
        });
        if reads { Err(error.into()) } else { Ok(()) }
    }
}

/// Tokens.
impl<'a> Parser<'a> {
    fn next(&mut self) -> Parsed<&'a str> {
        let &(_, token) = self.tokens.get(self.at).ok_or("the file ends within a declaration")?;
        self.at += 1;
        Ok(token)
    }

    fn accept(&mut self, expected: &str) -> bool {
        let found = self.tokens.get(self.at).is_some_and(|&(_, token)| token == expected);
        self.at += usize::from(found);
        found
    }

    fn expect(&mut self, expected: &str) -> Parsed<()> {
        let token = self.next()?;
        if token == expected { Ok(()) } else { Err(format!("expected `{expected}`, found `{token}`")) }
    }

    fn name(&mut self) -> Parsed<&'a str> {
        let token = self.next()?;
        let is_name = token.starts_with(|first: char| first.is_ascii_alphabetic());
        if is_name { Ok(token) } else { Err(format!("expected a name, found `{token}`")) }
    }

    fn list<T>(&mut self, end: &str, item: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.accept(",") {
            items.push(item(self)?);
        }
        self.expect(end).map(|()| items)
    }
}
