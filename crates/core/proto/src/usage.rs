//! Sums of usage points.

use crate::agent::v1::UsagePoint;

impl UsagePoint {
    /// Adds a later period of the same node.
    pub fn extend(&mut self, other: &Self) {
        self.cpu_samples = self.cpu_samples.saturating_add(other.cpu_samples);
        self.cpu_sum = self.cpu_sum.saturating_add(other.cpu_sum);
        self.cpu_peak = self.cpu_peak.max(other.cpu_peak);
        self.add_others(other);
    }

    /// Adds the same period of another node. The peaks of two nodes need not coincide, so their sum is an upper bound.
    pub fn add_node(&mut self, other: &Self) {
        if let Some(mean) = other.cpu_mean() {
            (self.cpu_sum, self.cpu_samples) = (self.cpu_mean().unwrap_or_default().saturating_add(mean), 1);
            self.cpu_peak = self.cpu_peak.saturating_add(other.cpu_peak);
        }
        self.add_others(other);
    }

    /// None without a measurement.
    pub fn cpu_mean(&self) -> Option<u64> {
        self.cpu_sum.checked_div(self.cpu_samples.into())
    }

    fn add_others(&mut self, other: &Self) {
        if other.memory_peak > self.memory_peak {
            (self.memory_peak, self.memory_limit) = (other.memory_peak, other.memory_limit);
        }
        self.disk_free = self.disk_free.into_iter().chain(other.disk_free).min();
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
        self.latency.resize(self.latency.len().max(other.latency.len()), 0);
        for (sum, count) in self.latency.iter_mut().zip(&other.latency) {
            *sum = sum.saturating_add(*count);
        }
    }
}
