//! Lets all items share one copy of each attribute name, creator, language, origin and list of categories.

use std::hash::Hash;
use std::sync::Arc;

use bailiwick_core::ranking::ItemMetadata;
use foldhash::HashSet;

#[derive(Default)]
pub(super) struct SharedNames {
    names: Interner<str>,
    categories: Interner<[String]>,
}

impl SharedNames {
    pub(super) fn intern_item(&mut self, item: &mut ItemMetadata) {
        let fields = [&mut item.creator, &mut item.language, &mut item.origin];
        let attributes = item.attributes.iter_mut().map(|(name, _)| name);
        for name in fields.into_iter().flatten().chain(attributes) {
            self.names.intern(name);
        }
        self.categories.intern(&mut item.category);
        self.categories.intern(&mut item.expanded_categories);
    }
}

struct Interner<T: ?Sized>(HashSet<Arc<T>>);

impl<T: ?Sized> Default for Interner<T> {
    fn default() -> Self {
        Self(HashSet::default())
    }
}

impl<T: ?Sized + Eq + Hash> Interner<T> {
    fn intern(&mut self, value: &mut Arc<T>) {
        if let Some(shared) = self.0.get(value) {
            *value = Arc::clone(shared);
            return;
        }
        // Before the set grows, it forgets what no item uses any more.
        if self.0.len() == self.0.capacity() {
            self.0.retain(|own| Arc::strong_count(own) > 1);
            self.0.reserve(self.0.len());
        }
        self.0.insert(Arc::clone(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_names_are_stored_once_and_unused_ones_are_forgotten() {
        let mut names = Interner::<str>::default();
        let [mut first, mut second] = ["Acme", "Acme"].map(Arc::<str>::from);
        names.intern(&mut first);
        for number in 0..10_000 {
            names.intern(&mut number.to_string().into());
        }
        names.intern(&mut second);
        assert!(Arc::ptr_eq(&first, &second));
        assert!(names.0.len() < 100, "{}", names.0.len());
    }
}
