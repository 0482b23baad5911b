//! Commands that add and delete stored images, and the resolution of their tags.

use std::cmp::Reverse;
use std::sync::Arc;

use ring_types::Name;
use ring_types::image::StoredRef;

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{ImageCommand, PushImage, Reply, Row, RowKey, StoredImage, limits};

impl Tx<'_> {
    pub(super) fn apply_image_command(&mut self, command: &ImageCommand) -> CommandResult {
        match command {
            ImageCommand::Push(push) => self.push_image(push),
            ImageCommand::Delete { namespace, image } => self.delete_image(namespace, image),
            ImageCommand::StoreArtifacts { instance, contents } => self.store_artifacts(*instance, contents),
        }
    }

    fn push_image(&mut self, push: &PushImage) -> CommandResult {
        let PushImage { namespace, name, tag, platform, contents } = push.clone();
        self.ensure_namespace(&namespace);
        if let Some(tag) = &tag {
            self.remove_tag(&namespace, &name, tag);
        }
        let known = self.state.images_named(&namespace, &name).find(|image| image.contents.digest == contents.digest);
        let tags = known.into_iter().flat_map(|image| image.tags.clone()).chain(tag).collect();
        let image = StoredImage { namespace, name, tags, platform, contents, pushed_at: self.at, pushed: self.revision };
        self.put(Row::Image(Arc::new(image)));
        self.trim_images(&push.namespace);
        if self.state.images_in(&push.namespace).filter(|image| !image.is_artifacts()).count() > limits::IMAGES_PER_NAMESPACE {
            return Err(reason!(TooManyImages, namespace = push.namespace, limit = limits::IMAGES_PER_NAMESPACE));
        }
        Ok(Reply::Done)
    }

    fn remove_tag(&mut self, namespace: &Name, name: &str, tag: &str) {
        let found = self.state.images_named(namespace, name).find(|image| image.tags.iter().any(|own| own == tag));
        if let Some(mut image) = found.map(|image| StoredImage::clone(image)) {
            image.tags.retain(|own| own != tag);
            self.put(Row::Image(Arc::new(image)));
        }
    }

    /// Deletes the images and tags that are neither used nor among the newest.
    fn trim_images(&mut self, namespace: &Name) {
        let used = self.state.used_images(namespace);
        let mut images: Vec<_> = self.state.images_in(namespace).filter(|image| !image.is_artifacts()).cloned().collect();
        for versions in images.chunk_by_mut(|a, b| a.name == b.name) {
            versions.sort_by_key(|image| Reverse(image.pushed));
            for (newer, image) in versions.iter().enumerate() {
                let usage = used.get(&image.key());
                if newer >= limits::IMAGES_PER_NAME && usage.is_none() {
                    self.delete(RowKey::Image(image.key().into()));
                }
                let old_tags = image.tags.iter().rev().skip(limits::TAGS_PER_IMAGE);
                for tag in old_tags.filter(|tag| usage.is_none_or(|usage| !usage.tags.contains(*tag))) {
                    self.remove_tag(namespace, &image.name, tag);
                }
            }
        }
    }

    fn delete_image(&mut self, namespace: &Name, image: &str) -> CommandResult {
        let copy = self.state.unused_image_copies(namespace).find(|copy| copy.name == image).map(|copy| copy.key());
        if let Some(key) = copy {
            self.delete(RowKey::Image(key.into()));
            return Ok(Reply::Done);
        }
        let unknown = || reason!(ImageMissing, namespace, image);
        let reference: StoredRef = image.parse().map_err(|_| unknown())?;
        let found: Vec<_> = if reference.tag.is_none() && reference.digest.is_none() {
            self.state.images_named(namespace, &reference.name).cloned().collect()
        } else {
            self.state.resolve_image(namespace, &reference).cloned().into_iter().collect()
        };
        let used = self.state.used_images(namespace);
        for one in &found {
            let only_tag = reference.tag.as_ref().filter(|_| reference.digest.is_none() && one.tags.len() > 1);
            let usage = used.get(&one.key()).filter(|usage| only_tag.is_none_or(|tag| usage.tags.contains(tag)));
            if let Some(user) = usage.and_then(|usage| usage.users.first()) {
                return Err(reason!(ImageInUse, namespace, image, user));
            }
            match only_tag {
                Some(tag) => self.remove_tag(namespace, &one.name, tag),
                None => self.delete(RowKey::Image(one.key().into())),
            }
        }
        if found.is_empty() { Err(unknown()) } else { Ok(Reply::Done) }
    }

    /// Only a namespace without deployments can be deleted, so its images are unused.
    pub(super) fn delete_namespace_with_images(&mut self, name: &Name) -> CommandResult {
        let reply = self.delete_namespace(name)?;
        for key in self.state.images_in(name).map(|image| image.key()).collect::<Vec<_>>() {
            self.delete(RowKey::Image(key.into()));
        }
        Ok(reply)
    }

    /// Pins the image of each new record (invariant 17). It runs at the end of an entry, because a rollback pins its own digest.
    pub(super) fn pin_stored_images(&mut self) {
        let deployment = |key: &RowKey| if let RowKey::Deployment(id) = key { self.state.deployment(*id) } else { None };
        // Each run of a schedule resolves the tag itself.
        let open = self.changed.iter().filter_map(deployment).filter(|d| d.image_digest.is_none() && !d.spec.is_template());
        // These get the digest of their job with their first instance.
        let open = open.filter(|d| self.state.job_to_follow(d).is_none());
        let resolved: Vec<_> = open.filter_map(|d| Some((d.id, self.state.image_of(d)?.clone()))).collect();
        for (id, image) in resolved {
            self.pin_digest(id, &image.contents.digest);
            self.record_member_digest(id);
        }
    }
}
