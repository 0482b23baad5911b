FROM 127.0.0.1:5000/clients:1
ARG EDITION
ENV EDITION=$EDITION PGUSER=postgres
COPY . /app
CMD ["httpd", "-f", "-p", "8000", "-h", "/app"]
