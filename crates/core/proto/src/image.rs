//! Conversion of stored images.

use ring_state::{ImageCommand, PushImage, StoredImage};
use ring_types::image::{Blob, ImageContents};

message! {
    Blob => Blob { digest, size }
    ImageContents => ImageContents { digest, config, layers }
    StoredImage => StoredImage { namespace, name, tags, platform, contents, pushed_at, pushed }
    PushImage => PushImage { namespace, name, tag, platform, contents }
}

oneof! {
    ImageCommand => ImageCommand in image_command {
        values { Push }
        records { Delete { namespace, image }, StoreArtifacts { instance, contents } }
        tuples {}
    }
}
