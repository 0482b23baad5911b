# Replicas of an image that only the workstation has, from several files.
include: [gateway/compose.yaml]
services:
  web:
    extends: {file: common.yaml, service: server}
    image: fleet-web:dev
