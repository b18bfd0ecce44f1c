//! Sets of addresses as bits. All addresses are cut into segments that no rule and no route divides; each address of a
//! node is a segment of its own. Equal sets have one id, so that most comparisons cost nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    ops::Range,
    rc::Rc,
};

use policy::Ranges;

/// A set of segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SetId(usize);

/// The set without segments.
pub(super) const EMPTY: SetId = SetId(0);

pub(super) struct AddressSets {
    /// The first address of each segment, sorted.
    starts: Vec<IpAddr>,
    /// The first addresses of the segments that are no nodes.
    cuts: BTreeSet<IpAddr>,
    sets: Vec<Rc<[u64]>>,
    ids: BTreeMap<Rc<[u64]>, SetId>,
    results: BTreeMap<(Operation, SetId, SetId), SetId>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

impl AddressSets {
    pub fn new(nodes: impl Iterator<Item = IpAddr>, named: impl Iterator<Item = Ranges>) -> AddressSets {
        let nodes: BTreeSet<IpAddr> = nodes.collect();
        let mut cuts = BTreeSet::from([Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]);
        for (first, last) in named.flat_map(|ranges| ranges.ends()) {
            for cut in [Some(first), step(last, 1)].into_iter().flatten() {
                // A range that begins with nodes goes on behind them.
                cuts.extend(std::iter::successors(Some(cut), |at| step(*at, 1)).find(|at| !nodes.contains(at)));
            }
        }
        let starts = nodes.union(&cuts).copied().collect();
        let mut sets = AddressSets { starts, cuts, sets: Vec::new(), ids: BTreeMap::new(), results: BTreeMap::new() };
        sets.of_segments([]);
        sets
    }

    /// The segment of a node's address, or of the first address of a route.
    pub fn segment(&self, address: IpAddr) -> usize {
        self.starts.partition_point(|start| *start <= address) - 1
    }

    pub fn start(&self, segment: usize) -> IpAddr {
        self.starts[segment]
    }

    pub fn is_node(&self, segment: usize) -> bool {
        !self.cuts.contains(&self.starts[segment])
    }

    /// The addresses of segments that are no nodes.
    pub fn ranges(&self, segments: &[usize]) -> Ranges {
        let of = |segment: &usize| {
            let first = self.starts[*segment];
            let end = if first.is_ipv4() { Ipv4Addr::BROADCAST.into() } else { Ipv6Addr::from_bits(u128::MAX).into() };
            let next = self.cuts.range(first..=end).nth(1);
            Ranges::between(first, next.and_then(|next| step(*next, -1)).unwrap_or(end))
        };
        Ranges::default().with(&segments.iter().filter_map(of).collect::<Vec<_>>())
    }

    /// The segments that begin inside the ranges.
    pub fn segments_in(&self, ranges: &Ranges) -> Vec<Range<usize>> {
        let segments = |(first, last): (IpAddr, IpAddr)| {
            self.starts.partition_point(|start| *start < first)..self.starts.partition_point(|start| *start <= last)
        };
        ranges.ends().into_iter().map(segments).collect()
    }

    pub fn of_ranges(&mut self, ranges: &Ranges) -> SetId {
        self.of_segments(self.segments_in(ranges).into_iter().flatten())
    }

    pub fn of_addresses<'a>(&mut self, addresses: impl IntoIterator<Item = &'a IpAddr>) -> SetId {
        let segments: Vec<usize> = addresses.into_iter().map(|address| self.segment(*address)).collect();
        self.of_segments(segments)
    }

    pub fn of_segments(&mut self, segments: impl IntoIterator<Item = usize>) -> SetId {
        let mut words = vec![0; self.starts.len().div_ceil(64)];
        segments.into_iter().for_each(|segment| words[segment / 64] |= 1 << (segment % 64));
        self.intern(words)
    }

    pub fn contains(&self, set: SetId, segment: usize) -> bool {
        self.sets[set.0][segment / 64] >> (segment % 64) & 1 == 1
    }

    pub fn segments(&self, set: SetId) -> Vec<usize> {
        let words = self.sets[set.0].iter().enumerate().filter(|(_, word)| **word != 0);
        words
            .flat_map(|(at, word)| (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| at * 64 + bit))
            .collect()
    }

    pub fn union(&mut self, sets: impl IntoIterator<Item = SetId>) -> SetId {
        sets.into_iter().fold(EMPTY, |all, set| if all == EMPTY { set } else { self.apply(Operation::Union, all, set) })
    }

    pub fn intersection(&mut self, a: SetId, b: SetId) -> SetId {
        self.apply(Operation::Intersection, a, b)
    }

    /// Sets that many destinations share have the lowest ids. They are subtracted first, so that results are reused.
    pub fn difference(&mut self, set: SetId, others: impl IntoIterator<Item = SetId>) -> SetId {
        let others: BTreeSet<SetId> = others.into_iter().collect();
        let subtract = |rest, other| if rest == EMPTY { EMPTY } else { self.apply(Operation::Difference, rest, other) };
        if others.contains(&set) { EMPTY } else { others.into_iter().fold(set, subtract) }
    }

    fn apply(&mut self, operation: Operation, a: SetId, b: SetId) -> SetId {
        if let Some(result) = self.results.get(&(operation, a, b)) {
            return *result;
        }
        let (old, other) = (&self.sets[a.0], &self.sets[b.0]);
        let mut words = old.to_vec();
        for (word, other) in words.iter_mut().zip(other.iter()) {
            match operation {
                Operation::Union => *word |= other,
                Operation::Intersection => *word &= other,
                Operation::Difference => *word &= !other,
            }
        }
        let result = if *words == **old { a } else { self.intern(words) };
        self.results.insert((operation, a, b), result);
        result
    }

    fn intern(&mut self, words: Vec<u64>) -> SetId {
        *self.ids.entry(words.into()).or_insert_with_key(|words| {
            self.sets.push(words.clone());
            SetId(self.sets.len() - 1)
        })
    }
}

/// The next or the previous address of the same family.
fn step(address: IpAddr, by: i8) -> Option<IpAddr> {
    Some(match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits().checked_add_signed(by.into())?).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits().checked_add_signed(by.into())?).into(),
    })
}
