//! A map for few entries, implemented as a sorted vector.
//!
//! A peer has only a handful of links and other things to keep track of, but a simulation has a
//! hundred thousand peers, so the memory of a small map matters. In a browser, the size of the code
//! that is generated for each type of map matters too.

/// Up to this many entries the vector has no spare capacity.
const MAX_EXACT_CAPACITY: usize = 8;

/// A map whose entries are in the order of their keys.
#[derive(Debug)]
pub struct Map<K, V> {
    entries: Vec<(K, V)>,
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
        }
    }
}

impl<K: Ord, V> Map<K, V> {
    /// The index of the key, or where to insert it.
    fn find(&self, key: &K) -> Result<usize, usize> {
        self.entries.binary_search_by(|(other, _)| other.cmp(key))
    }

    /// The value of this key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        let at = self.find(key).ok()?;
        self.entries.get(at).map(|(_, value)| value)
    }

    /// The value of this key.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let at = self.find(key).ok()?;
        self.entries.get_mut(at).map(|(_, value)| value)
    }

    /// Whether there is an entry with this key.
    #[must_use]
    pub fn contains_key(&self, key: &K) -> bool {
        self.find(key).is_ok()
    }

    /// Adds an entry. If there is one with this key, replaces its value and returns the old one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => {
                let old = self.entries.get_mut(at);
                old.map(|(_, old)| std::mem::replace(old, value))
            }
            Err(at) => {
                if self.entries.len() < MAX_EXACT_CAPACITY {
                    self.entries.reserve_exact(1);
                }
                self.entries.insert(at, (key, value));
                None
            }
        }
    }

    /// The value of this key, which is added first if it is not there.
    pub fn get_or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> Option<&mut V>
    where
        K: Copy,
    {
        if !self.contains_key(&key) {
            self.insert(key, value());
        }
        self.get_mut(&key)
    }

    /// Removes the entry with this key and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let at = self.find(key).ok()?;
        let (_, value) = self.entries.remove(at);
        self.shrink();
        Some(value)
    }

    /// Frees the spare capacity of a small map. An empty map then owns no memory.
    fn shrink(&mut self) {
        if self.entries.len() <= MAX_EXACT_CAPACITY {
            self.entries.shrink_to_fit();
        }
    }

    /// Removes the entries with keys below this one, and returns them in order.
    pub fn take_before(&mut self, key: &K) -> Vec<(K, V)> {
        let (Ok(at) | Err(at)) = self.find(key);
        let later = self.entries.split_off(at);
        std::mem::replace(&mut self.entries, later)
    }

    /// Removes the entries for which `keep` returns `false`.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.entries.retain_mut(|(key, value)| keep(key, value));
        self.shrink();
    }

    /// The entries, in order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries.iter().map(|(key, value)| (key, value))
    }

    /// The entries, in order of their keys.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        (self.entries.iter_mut()).map(|(key, value)| (&*key, value))
    }

    /// The entries from this key on, in order of their keys.
    pub(crate) fn iter_from(&self, key: &K) -> impl Iterator<Item = &(K, V)> + use<'_, K, V> {
        let (Ok(first) | Err(first)) = self.find(key);
        self.entries.iter().skip(first)
    }

    /// The keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.entries.iter().map(|(key, _)| key)
    }

    /// The values, in order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.iter().map(|(_, value)| value)
    }

    /// The values, in order of their keys.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.entries.iter_mut().map(|(_, value)| value)
    }

    /// How many entries there are.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no entry.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(steps in prop::collection::vec((0..8u8, any::<Option<u8>>()), 0..64)) {
            let (mut map, mut model) = (Map::default(), BTreeMap::new());
            for (key, value) in steps {
                match value {
                    Some(value) => {
                        prop_assert_eq!(map.insert(key, value), model.insert(key, value));
                    }
                    None => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                }
                prop_assert_eq!(map.get(&key), model.get(&key));
                prop_assert!(map.iter().eq(model.iter()));
                prop_assert!(map.iter_from(&key).map(|(key, value)| (key, value)).eq(model.range(key..)));
                prop_assert_eq!(map.len(), model.len());
            }
            map.retain(|key, _| key % 2 == 0);
            model.retain(|key, _| key % 2 == 0);
            prop_assert!(map.iter().eq(model.iter()));
        }
    }
}
