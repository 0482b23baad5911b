//! The field `config` of a deployment: the image pull and the user of the process.

use ring_types::{ImageConfig, PullPolicy, Rule, UserConfig};

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Boolean, Words};
use crate::manifest::table::shape::{NAME, TEXT, integer};
use crate::manifest::table::{FieldPath, FromNode, Reader, table};

/// The image settings. The password is separate, because it is stored encrypted.
#[derive(Default)]
pub(crate) struct ImageFields {
    pub(super) config: ImageConfig,
    pub(super) password: Option<String>,
}

table! {
    IMAGE_CONFIG: ImageFields = ImageFields {
        config: ImageConfig { image_pull_policy, server, username, use_host_auth, image_pull_secret, user },
        password,
    },
    "Image and user",
    "Use at most one source of registry credentials: `username` with `password`, `use_host_auth`, or `image_pull_secret`.";
    "image_pull_policy": Words(PullPolicy::WORDS), "`Always`", "When the node pulls the image.", image_pull_policy;
    "server": TEXT, "the registry in the image name", "Registry for which the credentials are valid.", server;
    "username": TEXT, "none", "Requires `password`.", username;
    "password": TEXT, "none",
        "Stored encrypted and never returned. Take it from a variable: `password: $REGISTRY_PASSWORD`.", password;
    "use_host_auth": Boolean, "`false`", "Use the registry credentials of the Docker client on the node.", use_host_auth;
    "image_pull_secret": NAME, "none",
        "A secret with `{\"username\": …, \"password\": …}` or a Docker `config.json`.", image_pull_secret;
    "user": USER.shape(), "the image's own", "", user;
}

impl FromNode for ImageFields {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut image = Self::default();
        let fields = IMAGE_CONFIG.read(reader, node, at, &mut image)?;
        if image.config.username.is_some() != image.password.is_some() {
            let missing = if image.password.is_some() { "username" } else { "password" };
            let message = format!("username and password are both required: {missing} is missing");
            reader.fail(&fields.at.field(missing), fields.line, Rule::Required, message);
        }
        Some(image)
    }
}

table! {
    USER: UserConfig = UserConfig { id, group, privileged }, "User", "The user that runs the process.";
    "id": integer(0, u32::MAX), "the image's own", "User id.", id;
    "group": integer(0, u32::MAX), "the image's own", "Group id.", group;
    "privileged": Boolean, "`false`",
        "Access to all capabilities and devices of the node. Only for `docker` and `podman`.", privileged;
}

impl FromNode for UserConfig {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        USER.parse(Self::default(), reader, node, at)
    }
}
