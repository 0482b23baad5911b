//! Tests of the commands that copy the data of volumes.

mod archives;
mod backups;
mod cluster;
mod transfers;
