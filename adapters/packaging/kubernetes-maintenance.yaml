# A patch for the StatefulSet: its pods mount their volumes, and run no server. They never become ready.
# `kubectl apply -f kubernetes.yaml` undoes it. See docs/INSTALLING.md.
spec:
  template:
    spec:
      containers:
        - name: tenure
          # Process 1 ignores SIGTERM unless it has a handler.
          command: ["sh", "-c", "trap exit TERM; sleep infinity & wait"]
          args: null
          startupProbe: null
          livenessProbe: null
