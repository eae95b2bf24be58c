//! Sorts with a heap. Each use of `slice::sort` would add kilobytes to a browser's download.

use std::collections::BinaryHeap;

pub(crate) fn sort<T: Ord>(values: &mut Vec<T>) {
    *values = BinaryHeap::from(std::mem::take(values)).into_sorted_vec();
}
