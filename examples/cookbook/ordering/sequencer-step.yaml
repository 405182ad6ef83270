# An alternative to src/function.ts: add this step after one that returns all resources.
- step: order
  functionRef: { name: function-sequencer }
  input:
    apiVersion: sequencer.fn.crossplane.io/v1beta1
    kind: Input
    enableDeletionSequencing: true
    replayDeletion: true
    rules:
      - sequence: [subnets, database]
