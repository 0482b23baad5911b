name: values-${A}
services:
  files:
    image: app:${TAG:-1}
    env_file: [first.env, second.env, {path: raw.env, format: raw}, {path: missing.env, required: false}]
    environment: [OWN=own, REMOVED, EMPTY, "EQUALS=a=b"]
    label_file: labels.txt
    labels: [both=key, bare]
  scalars:
    image: app
    environment:
      VERSION: 1.10
      OCTAL: 0755
      QUOTED: "0755"
      TAGGED: !!str 1.10
      NOT_OCTAL: 089
      HEX: 0x1F
      ZERO: 0
      NEGATIVE: -1
      EXPONENT: 1e3
      SMALL: 0.00001
      LARGE: 1234567.5
      HUGE: 12345678901234567890123
      GROUPED: 1_000
      ADDRESS: 10.0.0.1
      TIME: 12:30
      DATE: 2020-01-01
      MOMENT: 2020-01-01T10:00:00Z
      BOOLEAN: True
      WORD: yes
      $A: keys keep their variables
      OPERATORS: ${EMPTY:-a} ${EMPTY-b} ${A:+c} ${EMPTY:+d} ${MISSING:-${A}} ${A:?e} $MISSING
      BRACES: '${MISSING:-{"a":1}} ${A:-{"a":1}} ${A:-{{a}}}'
      DOLLARS: a$ $1 $(b) $$A $${A} ${COMPOSE_PROJECT_NAME}
  words:
    image: app
    command: 'a "b\nc\"" ''d\e'' f\g "" #h `i j` $$(k l) $WORDS $EMPTY m && n'
    entrypoint: start 2>log
    healthcheck: {test: [CMD, check, $A], interval: 1m30s, retries: 5, start_period: 1.5s}
  cleared:
    image: app
    entrypoint: ""
    command: >
      sh -c "first &&
        second"
    healthcheck: {test: check || exit 1, timeout: 0s}
