FROM 127.0.0.1:5000/busybox:1
COPY index.html /www/
