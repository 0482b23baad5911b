//! The system clock. All code of this crate reads the time here.

pub(crate) use ring_store::wall_clock as now;
