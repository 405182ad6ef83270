tests:
  - name: composes a ConfigMap
    inputs:
      xr: xr.yaml
      composition: composition.yaml
      functions: functions.yaml
    assertions:
      xprin:
        - name: the XR and one resource
          type: Count
          value: 2
