services:
  db: {image: "db:$VERSION", volumes: ["./data:/data"], env_file: .env}
