//! Conversion of the first log entry. Its message also names the format of the log, because the rows that do so are written later.

use ring_state::Bootstrap;
use ring_types::DataFormat;

use crate::field::Field;
use crate::state::v1 as wire;
use crate::{Wire, WireError};

impl Wire for Bootstrap {
    type Message = wire::Bootstrap;

    fn to_wire(&self) -> Self::Message {
        wire::Bootstrap {
            cluster: self.cluster.put(),
            ca_certificate: self.ca_certificate.put(),
            ca_key_sealed: self.ca_key_sealed.put(),
            member_name: self.member_name.put(),
            address: self.address.put(),
            api_address: self.api_address.put(),
            admin: self.admin.put(),
            admin_password_hash: self.admin_password_hash.put(),
            data_key_sealed: self.data_key_sealed.put(),
            format: DataFormat::CURRENT.put(),
        }
    }

    fn from_wire(message: Self::Message) -> Result<Self, WireError> {
        Ok(Self {
            cluster: take!("Bootstrap", message.cluster),
            ca_certificate: take!("Bootstrap", message.ca_certificate),
            ca_key_sealed: take!("Bootstrap", message.ca_key_sealed),
            member_name: take!("Bootstrap", message.member_name),
            address: take!("Bootstrap", message.address),
            api_address: take!("Bootstrap", message.api_address),
            admin: take!("Bootstrap", message.admin),
            admin_password_hash: take!("Bootstrap", message.admin_password_hash),
            data_key_sealed: take!("Bootstrap", message.data_key_sealed),
        })
    }
}

#[cfg(test)]
impl crate::testing::Sample for Bootstrap {
    fn sample(source: &mut crate::testing::Source<'_>) -> Self {
        use crate::testing::Sample;
        Self {
            cluster: Sample::sample(source),
            ca_certificate: Sample::sample(source),
            ca_key_sealed: Sample::sample(source),
            member_name: Sample::sample(source),
            address: Sample::sample(source),
            api_address: Sample::sample(source),
            admin: Sample::sample(source),
            admin_password_hash: Sample::sample(source),
            data_key_sealed: Sample::sample(source),
        }
    }
}
