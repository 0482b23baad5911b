//! Compares the versions of programs and kernels.

/// Compares the first two numbers of a version such as `6.1.0-28-amd64`.
pub(crate) fn is_at_least(version: &str, wanted: (u32, u32)) -> bool {
    let mut numbers = version.split(['.', '-']).map(|number| number.parse::<u32>().unwrap_or_default());
    (numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default()) >= wanted
}
