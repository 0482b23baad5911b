//! Sends random connections to h2, with and without [`Frames`] in front of it. `RING_H2_CASES` and `RING_H2_SEED` select them.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frames::Frames;
use super::huffman;
use crate::screen::Screen;

type Field = (Vec<u8>, Vec<u8>);

#[derive(Debug, PartialEq)]
struct Request {
    id: u32,
    target: Vec<u8>,
    fields: Vec<Field>,
}

/// A client that uses each representation of RFC 7541.
struct Client {
    random: StdRng,
    /// The dynamic table, with the newest entry first.
    table: VecDeque<Field>,
    capacity: usize,
    output: Vec<u8>,
}

fn number(block: &mut Vec<u8>, prefix: u8, mask: u8, value: usize) {
    block.push(prefix | value.min(mask.into()) as u8);
    if let Some(mut rest) = value.checked_sub(mask.into()) {
        while rest >= 0x80 {
            block.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        block.push(rest as u8);
    }
}

impl Client {
    fn text(&mut self, block: &mut Vec<u8>, text: &[u8]) {
        let (prefix, data) = if self.random.random() { (0x80, huffman::encode(text)) } else { (0, text.to_vec()) };
        number(block, prefix, 0x7f, data.len());
        block.extend(data);
    }

    fn field(&mut self, block: &mut Vec<u8>, field: Field) {
        if let Some(age) = self.table.iter().position(|entry| *entry == field).filter(|_| self.random.random_ratio(3, 4)) {
            return number(block, 0x80, 0x7f, 62 + age);
        }
        let dynamic = (62..).zip(&self.table).filter(|(_, entry)| entry.0 == field.0).map(|(index, _)| index);
        let names: Vec<usize> = dynamic.chain([4, 5].into_iter().filter(|_| field.0 == b":path")).chain([0]).collect();
        let name = *names.choose(&mut self.random).unwrap();
        let (prefix, mask) = *[(0x40, 0x3f), (0x40, 0x3f), (0, 0x0f), (0x10, 0x0f)].choose(&mut self.random).unwrap();
        number(block, prefix, mask, name);
        if name == 0 {
            self.text(block, &field.0);
        }
        self.text(block, &field.1);
        if prefix == 0x40 {
            self.table.push_front(field);
            self.evict();
        }
    }

    fn evict(&mut self) {
        while self.table.iter().map(|(name, value)| name.len() + value.len() + 32).sum::<usize>() > self.capacity {
            self.table.pop_back();
        }
    }

    /// Often one that the table has.
    fn value(&mut self, name: &[u8], is_unusual: bool) -> Vec<u8> {
        let known: Vec<_> = self.table.iter().filter(|entry| entry.0 == name).collect();
        if let Some(entry) = known.choose(&mut self.random).filter(|_| self.random.random()) {
            return entry.1.clone();
        }
        let longest = *[3, 30, 300, 5000].choose(&mut self.random).unwrap();
        let mut value = vec![b'/'];
        for _ in 0..self.random.random_range(0..longest) {
            let byte = if is_unusual && self.random.random_ratio(1, 4) { self.random.random_range(0x21..=0xff) } else { 0x7f };
            value.push(if byte == 0x7f { *b"az09/?=&%._".choose(&mut self.random).unwrap() } else { byte });
        }
        value
    }

    fn frame(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        self.output.extend([&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &id.to_be_bytes(), payload].concat());
    }

    fn request(&mut self, id: u32, is_unusual: bool) -> Request {
        let mut block = Vec::new();
        if self.random.random_ratio(1, 10) {
            self.capacity = *[0, 100, 1000, 4096].choose(&mut self.random).unwrap();
            number(&mut block, 0x20, 0x1f, self.capacity);
            self.evict();
        }
        let target = self.value(b":path", is_unusual);
        block.extend([0x82, 0x87]);
        self.field(&mut block, (b":authority".to_vec(), b"example.com".to_vec()));
        self.field(&mut block, (b":path".to_vec(), target.clone()));
        let mut fields = Vec::new();
        for name in [&b"a"[..], b"path"].into_iter().take(self.random.random_range(0..3)) {
            fields.push((name.to_vec(), self.value(name, true)));
            self.field(&mut block, fields.last().unwrap().clone());
        }
        let parts: Vec<_> = block.chunks(block.len().div_ceil(self.random.random_range(1..4)).min(16_000)).collect();
        for (index, part) in parts.iter().enumerate() {
            let end = if index + 1 == parts.len() { 0x4 } else { 0 };
            match (index, self.random.random()) {
                // With three bytes of padding, and a priority.
                (0, true) => self.frame(1, end | 0x29, id, &[&[3, 0, 0, 0, 0, 15], *part, &[0; 3]].concat()),
                (0, false) => self.frame(1, end | 0x1, id, part),
                _ => self.frame(9, end, id, part),
            }
        }
        if self.random.random() {
            // A frame of an unknown kind, whose payload looks like a request.
            self.frame(0x42, 0, 0, &[0, 0, 4, 1, 5, 0, 0, 0, 99, 0x44, 2, b'/', b'"']);
        }
        Request { id, target, fields }
    }
}

/// Delivers its input in pieces of random sizes, and discards all output.
struct Wire<'a>(&'a [u8], StdRng);

impl AsyncRead for Wire<'_> {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // h2 drops waiting requests at the end of its input.
        if self.0.is_empty() {
            return Poll::Pending;
        }
        let wanted = *[1, 9, 100, 20_000].choose(&mut self.1).unwrap();
        let (piece, rest) = self.0.split_at(self.0.len().min(wanted).min(buffer.remaining()));
        buffer.put_slice(piece);
        self.0 = rest;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire<'_> {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Returns the requests that h2 accepts until it needs more input.
async fn accepted(stream: impl AsyncRead + AsyncWrite + Unpin, real: impl Fn(u32) -> Option<Vec<u8>>) -> Vec<Request> {
    let (mut requests, mut replies) = (Vec::new(), Vec::new());
    let Ok(mut connection) = h2::server::handshake(stream).await else { return requests };
    while let Poll::Ready(Some(Ok((request, reply)))) = std::future::poll_fn(|cx| Poll::Ready(connection.poll_accept(cx))).await {
        let id = reply.stream_id().as_u32();
        let target = real(id).unwrap_or_else(|| request.uri().path_and_query().map_or("", |target| target.as_str()).into());
        let fields = request.headers().iter().map(|(name, value)| (name.as_str().into(), value.as_bytes().into())).collect();
        requests.push(Request { id, target, fields });
        replies.push(reply);
    }
    requests
}

async fn through_frames(input: &[u8], seed: u64) -> Vec<Request> {
    let frames = RefCell::new(Frames::new());
    let real = |id| std::iter::from_fn(|| frames.borrow_mut().take_up_to(id)).last()?.target.map(Vec::from);
    accepted(Screen::new(Wire(input, StdRng::seed_from_u64(seed)), &frames, Vec::new()), real).await
}

fn connections() -> impl Iterator<Item = (u64, Client, Vec<Request>)> {
    let setting = |name, default: u64| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first = setting("RING_H2_SEED", 0);
    (first..first + setting("RING_H2_CASES", 300)).map(|seed| {
        let output = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
        let mut client = Client { random: StdRng::seed_from_u64(seed), table: VecDeque::new(), capacity: 4096, output };
        let requests =
            (0..client.random.random_range(1..16)).map(|number| client.request(2 * number + 1, seed % 2 == 0)).collect();
        (seed, client, requests)
    })
}

#[tokio::test]
async fn each_valid_request_arrives_as_it_was_sent() {
    for (seed, client, sent) in connections() {
        assert!(through_frames(&client.output, seed).await == sent, "RING_H2_SEED={seed}");
    }
}

/// After damage, only h2 can say what a connection means. It rejects more targets, so it can accept fewer requests.
#[tokio::test]
async fn a_damaged_connection_gives_each_request_that_h2_alone_accepts() {
    let mut compared = 0;
    for (seed, mut client, _) in connections() {
        for _ in 0..client.random.random_range(1..4) {
            let place = client.random.random_range(33..client.output.len());
            client.output[place] ^= 1 << client.random.random_range(0..8);
        }
        let alone = accepted(Wire(&client.output, StdRng::seed_from_u64(seed)), |_| None).await;
        let mut screened = through_frames(&client.output, seed).await;
        // `Uri` drops a fragment.
        for one in &mut screened {
            one.target = one.target.split(|byte| *byte == b'#').next().unwrap().to_vec();
        }
        assert!(alone.iter().all(|request| screened.contains(request)), "RING_H2_SEED={seed}");
        compared += alone.len();
    }
    assert!(compared > 0);
}
