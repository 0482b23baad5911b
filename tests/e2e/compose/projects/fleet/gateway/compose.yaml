services:
  gateway:
    image: 127.0.0.1:5000/nginx:alpine
    ports: ["8085:80"]
    volumes: ["./conf.d:/etc/nginx/conf.d:ro"]
