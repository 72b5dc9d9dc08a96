//! One step of a choreography.

use super::{Done, Field, Nemesis, Target};

/// A step that chooses its nodes itself and undoes nothing: later steps build on what it leaves.
pub struct Act<F> {
    name: &'static str,
    act: F,
}

impl<F: for<'a> FnMut(&'a mut Field) -> Done<'a> + Send> Act<F> {
    /// `name` is its name in histories.
    pub fn new(name: &'static str, act: F) -> Self {
        Self { name, act }
    }
}

impl<F: for<'a> FnMut(&'a mut Field) -> Done<'a> + Send> Nemesis for Act<F> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn target(&self) -> Target {
        Target::Nobody
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, _: &'a [usize]) -> Done<'a> {
        (self.act)(field)
    }

    fn end<'a>(&'a mut self, _: &'a mut Field, _: &'a [usize]) -> Done<'a> {
        Box::pin(async { Ok(String::new()) })
    }
}
