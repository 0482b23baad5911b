services:
  proxy:
    ports: ["8081:80"]
  app:
    environment: [CURRENCY=EUR]
