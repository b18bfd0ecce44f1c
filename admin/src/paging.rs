//! Pages of the lists of users and keys, with the same parameters as the list of nodes.

use crate::status::ApiError;

/// The rows of one page, and the value of `after` for the next. `rows` come with their ids, in order.
pub fn page<T>(
    rows: impl Iterator<Item = (u64, T)>,
    after: u64,
    limit: Option<u64>,
) -> Result<(Vec<T>, Option<u64>), ApiError> {
    if limit == Some(0) {
        return Err(ApiError::invalid("limit is 0; set it to the size of a page, or omit it to list everything"));
    }
    let mut rest = rows.skip_while(|(id, _)| *id <= after);
    let size = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let (ids, rows): (Vec<u64>, Vec<T>) = rest.by_ref().take(size).unzip();
    Ok((rows, rest.next().and(ids.last().copied())))
}
