services:
  web:
    environment: {STAGE: production}
    deploy: {replicas: 3}
