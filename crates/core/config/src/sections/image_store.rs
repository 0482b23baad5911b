//! The stored images on this control node.

use std::path::PathBuf;

use ring_types::Memory;

use crate::key::key;
use crate::section::section;
use crate::values::size;

section! {
    /// `[server.image_store]`
    #[serde(deny_unknown_fields)]
    pub struct ImageStoreSection {
        directory: Option<PathBuf> =>
            key("folder of the [stored images](images.md); no other control node may use it", r#""/srv/ring-images""#)
                .default("blobs in the data directory");
        #[serde(deserialize_with = "size")]
        quota: Option<Memory> =>
            key("compressed size of the images of all namespaces; set it on all control nodes", r#""100Gi""#).default("20Gi");
        #[serde(deserialize_with = "size")]
        min_free: Option<Memory> => key("space that images leave free on their disk", r#""5Gi""#).default("1Gi");
        max_transfers: Option<u16> =>
            key("concurrent blobs to agents; uploads and copies between control nodes each have the same limit", "16").default("8");
    }
}
