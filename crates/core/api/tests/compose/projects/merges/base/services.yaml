services:
  base: {image: base, environment: {A: base, B: base}, labels: [a=b]}
  worker: {extends: base, volumes: ["./cache:/cache"]}
