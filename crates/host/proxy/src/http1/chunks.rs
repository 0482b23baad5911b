//! Finds the end of a chunked body. hyper checks its syntax.

#[derive(Clone, Copy)]
pub(super) enum Chunks {
    Size(u64),
    /// The rest of the line with this size.
    Extension(u64),
    /// The remaining bytes, including their line break.
    Data(u64),
    /// Whether the current line is still empty.
    Trailers(bool),
}

impl Chunks {
    pub(super) const START: Self = Self::Size(0);

    /// The number of bytes up to the end of the body. None if the body continues after the input.
    pub(super) fn find_end(&mut self, input: &[u8]) -> Option<usize> {
        let mut position = 0;
        while let Some(&byte) = input.get(position) {
            position += 1;
            *self = match (*self, byte) {
                (Self::Data(left), _) => {
                    let more = (left - 1).min((input.len() - position) as u64);
                    position += more as usize;
                    if left - 1 == more { Self::START } else { Self::Data(left - 1 - more) }
                }
                (Self::Size(0) | Self::Extension(0), b'\n') => Self::Trailers(true),
                (Self::Size(size) | Self::Extension(size), b'\n') => Self::Data(size.saturating_add(2)),
                (Self::Size(size), _) => match char::from(byte).to_digit(16) {
                    Some(digit) => Self::Size(size.saturating_mul(16).saturating_add(digit.into())),
                    None => Self::Extension(size),
                },
                (Self::Trailers(true), b'\n') => return Some(position),
                (same @ Self::Extension(_), _) | (same @ Self::Trailers(_), b'\r') => same,
                (Self::Trailers(_), _) => Self::Trailers(byte == b'\n'),
            };
        }
        None
    }
}
