FROM ring-test/busybox:1 AS base
COPY run /bin/
RUN mkdir -m 777 /journal /layer && mkdir -m 770 /scratch && chown 1000:1001 /scratch && touch /journal/events && chmod 666 /journal/events

FROM base
COPY look.sh version /
