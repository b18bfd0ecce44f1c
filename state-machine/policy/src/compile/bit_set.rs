//! A set of small integers.

/// A set of integers from 0; equal sets are equal values.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct BitSet(Vec<u64>);

impl BitSet {
    pub fn insert(&mut self, bit: usize) {
        let word = bit / 64;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (bit % 64);
    }

    pub fn contains(&self, bit: usize) -> bool {
        self.0.get(bit / 64).is_some_and(|word| word >> (bit % 64) & 1 == 1)
    }

    pub fn add(&mut self, other: &BitSet) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), 0);
        }
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word |= other);
    }

    pub fn both(&self, other: &BitSet) -> BitSet {
        BitSet::of_words(self.0.iter().zip(&other.0).map(|(word, other)| word & other).collect())
    }

    pub fn without(&self, other: &BitSet) -> BitSet {
        BitSet::of_words(self.words_without(other).collect())
    }

    pub fn is_subset(&self, other: &BitSet) -> bool {
        self.words_without(other).all(|word| word == 0)
    }

    fn words_without(&self, other: &BitSet) -> impl Iterator<Item = u64> {
        self.0.iter().enumerate().map(|(at, word)| word & !other.0.get(at).copied().unwrap_or(0))
    }

    fn of_words(mut words: Vec<u64>) -> BitSet {
        while words.last() == Some(&0) {
            words.pop();
        }
        BitSet(words)
    }

    pub fn intersects(&self, other: &BitSet) -> bool {
        self.0.iter().zip(&other.0).any(|(word, other)| word & other != 0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    pub fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        self.0.iter().enumerate().flat_map(|(at, word)| {
            let mut left = *word;
            std::iter::from_fn(move || {
                let bit = (left != 0).then(|| left.trailing_zeros() as usize)?;
                left &= left - 1;
                Some(at * 64 + bit)
            })
        })
    }
}

impl FromIterator<usize> for BitSet {
    fn from_iter<I: IntoIterator<Item = usize>>(bits: I) -> BitSet {
        let mut set = BitSet::default();
        bits.into_iter().for_each(|bit| set.insert(bit));
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_behave() {
        let a: BitSet = [0, 63, 64, 200].into_iter().collect();
        let b: BitSet = [63, 65].into_iter().collect();
        assert_eq!(a.iter().collect::<Vec<_>>(), [0, 63, 64, 200]);
        assert_eq!(a.both(&b), BitSet::from_iter([63]));
        assert!(a.intersects(&b) && a.contains(200) && !a.contains(201) && !a.contains(9999) && !a.is_empty());
        assert_eq!((a.without(&b), b.without(&b)), (BitSet::from_iter([0, 64, 200]), BitSet::default()));
        assert!(a.both(&b).is_subset(&b) && !a.is_subset(&b) && !b.is_subset(&a));
        let mut sum = b.clone();
        sum.add(&a);
        assert_eq!(sum.iter().count(), 5);
    }
}
