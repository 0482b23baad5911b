FROM ring-test/django:1
WORKDIR /app
COPY . .
USER app
