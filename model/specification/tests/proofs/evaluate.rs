//! Runs the actions of a proof on finite states. It reads the same syntax tree that becomes the solver's queries.

use std::borrow::Cow;
use std::collections::BTreeMap;

use highwater_specification::proof::system::{
    Action, Kind, Operator, Statement, SymbolId, System, Term, VariableId,
};

/// An element of any sort. False is 0, and an ordered sort has the order of the numbers.
pub(crate) type Value = usize;
/// Padded with zeros.
pub(crate) type Arguments = [Value; 4];
/// The values other than 0 of the states and messages. Ghosts are left out: they cannot disable or change a step.
pub(crate) type Tables = BTreeMap<(SymbolId, Arguments), Value>;

pub(crate) struct Evaluator<'a> {
    pub(crate) system: &'a System,
    /// The elements of each sort.
    pub(crate) universe: &'a [Vec<Value>],
    pub(crate) fixed: &'a dyn Fn(&str, Arguments) -> Value,
    pub(crate) variables: Vec<Value>,
}

impl<'a> Evaluator<'a> {
    pub(crate) fn initial_state(&mut self) -> Tables {
        let mut state = Tables::new();
        for (id, symbol) in self.system.symbols.iter().enumerate().filter(|(_, one)| one.kind != Kind::Ghost)
        {
            if let Some(value) = &symbol.initial {
                let arguments: Vec<_> = symbol.parameters.iter().copied().map(Term::Variable).collect();
                self.assign(&mut state, id, &symbol.parameters, &arguments, value);
            }
        }
        state
    }

    /// The states after `action`, with these first arguments and any others.
    pub(crate) fn successors(&mut self, state: &Tables, action: &Action, given: &[Value]) -> Vec<Tables> {
        let (bound, open) = action.parameters.split_at(given.len());
        bound.iter().zip(given).for_each(|(&id, &value)| self.variables[id] = value);
        let mut found = Vec::new();
        self.run(state, &action.statements, open, &mut found);
        found
    }

    /// Chooses the `open` parameters as late as it can, so that guards cut the choices short.
    fn run(
        &mut self,
        state: &Tables,
        statements: &[Statement],
        open: &[VariableId],
        found: &mut Vec<Tables>,
    ) {
        let mut state = Cow::Borrowed(state);
        let is_open = |term: &Term| matches!(term, Term::Variable(id) if open.contains(id));
        for (at, statement) in statements.iter().enumerate() {
            match statement {
                Statement::Assert(_) => {}
                Statement::Assign { symbol, .. } if self.system.symbols[*symbol].kind == Kind::Ghost => {}
                Statement::Assign { symbol, every, arguments, value } if open.is_empty() => {
                    self.assign(state.to_mut(), *symbol, every, arguments, value);
                }
                Statement::Require(guard) if open.is_empty() || !guard.contains(&is_open) => {
                    if !self.holds(&state, guard) {
                        return;
                    }
                }
                _ => {
                    return self.for_each(&open[..1], &mut |this| {
                        this.run(&state, &statements[at..], &open[1..], found)
                    });
                }
            }
        }
        found.push(state.into_owned());
    }

    fn assign(
        &mut self,
        state: &mut Tables,
        symbol: SymbolId,
        every: &[VariableId],
        at: &[Term],
        value: &Term,
    ) {
        let mut changes = Vec::new();
        self.for_each(every, &mut |this| changes.push((this.arguments(state, at), this.value(state, value))));
        for (arguments, value) in changes {
            match value {
                0 => state.remove(&(symbol, arguments)),
                _ => state.insert((symbol, arguments), value),
            };
        }
    }

    fn for_each(&mut self, variables: &[VariableId], visit: &mut dyn FnMut(&mut Self)) {
        let Some((&first, others)) = variables.split_first() else { return visit(self) };
        for &value in self.range(first) {
            self.variables[first] = value;
            self.for_each(others, visit);
        }
    }

    fn range(&self, variable: VariableId) -> &'a [Value] {
        &self.universe[self.system.variables[variable].sort]
    }

    pub(crate) fn holds(&mut self, state: &Tables, formula: &Term) -> bool {
        self.value(state, formula) != 0
    }

    fn arguments(&mut self, state: &Tables, terms: &[Term]) -> Arguments {
        let mut values = Arguments::default();
        terms.iter().enumerate().for_each(|(at, term)| values[at] = self.value(state, term));
        values
    }

    fn value(&mut self, state: &Tables, term: &Term) -> Value {
        let (operator, parts) = match term {
            Term::Variable(id) => return self.variables[*id],
            Term::Apply(operator, parts) => (*operator, parts),
        };
        match operator {
            Operator::Symbol(id) => {
                let (arguments, symbol) = (self.arguments(state, parts), &self.system.symbols[id]);
                match symbol.kind {
                    Kind::Fixed => (self.fixed)(&symbol.name, arguments),
                    _ => state.get(&(id, arguments)).copied().unwrap_or(0),
                }
            }
            Operator::Literal(value) => value.into(),
            Operator::Not => (!self.holds(state, &parts[0])).into(),
            Operator::And => parts.iter().all(|part| self.holds(state, part)).into(),
            Operator::Or => parts.iter().any(|part| self.holds(state, part)).into(),
            Operator::If if self.holds(state, &parts[0]) => self.value(state, &parts[1]),
            Operator::If => self.value(state, &parts[2]),
            Operator::Equal => (self.value(state, &parts[0]) == self.value(state, &parts[1])).into(),
            Operator::AtMost(_) => (self.value(state, &parts[0]) <= self.value(state, &parts[1])).into(),
            Operator::ForAll(id) => {
                let outer = self.variables[id];
                let holds = self.range(id).iter().all(|&value| {
                    self.variables[id] = value;
                    self.holds(state, &parts[0])
                });
                self.variables[id] = outer;
                holds.into()
            }
        }
    }
}
