version: "2"

run:
  build-tags: [e2e, kube, snapshotbench]
  tests: true

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errname
    - errorlint
    - forbidigo
    - gochecknoinits
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - predeclared
    - revive
    - rowserrcheck
    - sloglint
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      check-type-assertions: true
      exclude-functions:
        # Formatting to a terminal, a buffer or a response that may have gone.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # Returns its receiver, for chaining.
        - (*github.com/settkv/sett/kv.Error).Restate
    forbidigo:
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for what you wait for, with a deadline
        - pattern: ^slog\.(Debug|Info|Warn|Error|Default|SetDefault)(Context)?$
          msg: the logger is passed in
        - pattern: ^http\.(DefaultServeMux|Handle|HandleFunc)$
          msg: nothing serves the global mux
        - pattern: ^rapid\.(Check|MakeCheck)$
          msg: it draws a random seed; call property.Check
      analyze-types: true
    govet:
      enable:
        - nilness
        - unusedwrite
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: argument-limit
          arguments: [5]
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-return
        - name: error-naming
        - name: errorf
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unreachable-code
        - name: var-naming
    sloglint:
      no-mixed-args: true
    staticcheck:
      checks: ["all", "-ST1000", "-ST1020", "-ST1021", "-ST1022", "-QF*"]
  exclusions:
    generated: strict
    presets:
      - std-error-handling
    rules:
      # A test that fails to clean up fails anyway, or does not matter; its helpers
      # take what they need.
      - path: _test\.go$
        linters: [errcheck, bodyclose, errorlint, nolintlint]
      - path: _test\.go$
        linters: [revive]
        text: argument-limit

formatters:
  enable:
    - gofmt
