//! Decodes the Huffman code of HPACK.

/// The bits of each symbol (RFC 7541, appendix B). The code is canonical, so the lengths determine it.
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28,
    28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7,
    6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24,
    23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22,
    23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27,
    26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25,
    24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const SHORTEST: usize = 5;
const LONGEST: usize = 30;

struct Code {
    /// Ordered by their codes.
    symbols: [u16; 257],
    /// For each length: the first 32 bits that belong to a longer code.
    ends: [u64; LONGEST + 1],
    /// For each length: the number of symbols up to this length.
    counts: [usize; LONGEST + 1],
}

static CODE: Code = {
    let mut code = Code { symbols: [0; 257], ends: [0; LONGEST + 1], counts: [0; LONGEST + 1] };
    let (mut length, mut count, mut end) = (SHORTEST, 0, 0);
    while length <= LONGEST {
        let mut symbol = 0;
        while symbol < LENGTHS.len() {
            if LENGTHS[symbol] as usize == length {
                code.symbols[count] = symbol as u16;
                count += 1;
                end += 1 << (32 - length);
            }
            symbol += 1;
        }
        code.ends[length] = end;
        code.counts[length] = count;
        length += 1;
    }
    code
};

#[cfg(test)]
pub(super) fn encode(text: &[u8]) -> Vec<u8> {
    let mut bits = Vec::new();
    for byte in text {
        let length = usize::from(LENGTHS[usize::from(*byte)]);
        let from_end = CODE.symbols[..CODE.counts[length]].iter().rev().take_while(|symbol| **symbol != u16::from(*byte)).count();
        let code = (CODE.ends[length] >> (32 - length)) - 1 - from_end as u64;
        bits.extend((0..length).rev().map(|bit| (code >> bit) as u8 & 1));
    }
    bits.resize(bits.len().next_multiple_of(8), 1);
    bits.chunks(8).map(|byte| byte.iter().fold(0, |all, bit| all << 1 | bit)).collect()
}

/// False if a text has only letters, digits, spaces and the commonest punctuation. Each other code starts with seven ones.
pub(super) fn has_long_code(data: &[u8]) -> bool {
    let mut window = 0_u16;
    data.iter().any(|byte| {
        window = (window << 8) | u16::from(*byte);
        let pairs = window & (window >> 1);
        let fours = pairs & (pairs >> 2);
        fours & (fours >> 3) != 0
    })
}

/// The bytes of a text. They end before an invalid code.
pub(super) fn decode(mut data: &[u8]) -> impl Iterator<Item = u8> {
    // The unread bits start at the highest bit.
    let (mut bits, mut available) = (0_u64, 0);
    std::iter::from_fn(move || {
        while available < LONGEST
            && let [byte, rest @ ..] = data
        {
            bits |= u64::from(*byte) << (56 - available);
            available += 8;
            data = rest;
        }
        let next = bits >> 32;
        let length = (SHORTEST..=LONGEST).find(|length| next < CODE.ends[*length])?;
        available = available.checked_sub(length)?;
        bits <<= length;
        let from_end = ((CODE.ends[length] - 1 - next) >> (32 - length)) as usize;
        CODE.symbols[CODE.counts[length] - 1 - from_end].try_into().ok()
    })
}
