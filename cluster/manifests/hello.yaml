deployments:
  prepare:
    namespace: demo
    kind: job
    runtime: process            # or a container, with `image: "myapp:1.4"`
    command: ["echo", "42 rows migrated"]
  app:
    namespace: demo
    runtime: process
    replicas: 2
    command: ["sleep", "infinity"]
    depends_on: [{deployment: prepare}]
