FROM 127.0.0.1:5000/redis:7 AS without-shell
RUN rm /bin/sh

# The third check is the first that passes, so a client that starts too early reads "cold".
FROM 127.0.0.1:5000/busybox:1 AS slow-start
HEALTHCHECK --interval=2s --retries=60 CMD echo >>/checks && [ $(wc -l </checks) -ge 3 ] && echo warm >/www/state
CMD echo cold >/www/state; exec httpd -f -p 8000 -h /www

FROM 127.0.0.1:5000/clients:1 AS worker
ENTRYPOINT ["false"]
CMD ["argument-of-the-image"]
COPY work.sh version /
