apiVersion: v1
items:
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyTemplateConfig
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    name: web
    namespace: edge
    resourceVersion: "7"
    uid: 10000000-0000-4000-8000-000000000001
  spec:
    controller:
      configPublishing: {}
      leaderElection: {}
    dataplane: {}
    haproxyConfig:
      template: |
        global
    podSelector:
      matchLabels:
        app: proxy
    templatingSettings: {}
  status: {}
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyCfg
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/template-config: web
    name: web-haproxycfg
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 10000000-0000-4000-8000-00000000000c
  spec:
    checksum: 2df82c0a376ab751
    content: |
      global
          log-tag never-shown

      backend app
          balance roundrobin
          # shop.example app
          server s1 192.0.2.10:8080
    path: /etc/haproxy/haproxy.cfg
  status:
    deployedToPods:
    - appliedPlanID: afba957f66e2ea50
      checksum: 2df82c0a376ab751
      mode: reload
      podName: proxy-0
      podRuntimeID: containerd://1
      podUID: pod-uid
      runningPlanID: afba957f66e2ea50
      workerOpsPlanID: afba957f66e2ea50
    retainedConfigs:
    - checksum: 2df82c0a376ab751
      name: web-haproxycfg-retained-e47bc2ea16ee66f7ee5a2a8e53569c5b742bc8470afa2383fccbdd95875b7882
      uid: 10000000-0000-4000-8000-00000000000b
    - checksum: 376833cb73ce947c
      name: web-haproxycfg-retained-37e5e01027d5703fba9b8a4c9036f337f3dff91ec9c398e4377910f3bca9e8ca
      uid: 10000000-0000-4000-8000-00000000000a
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyCfg
  metadata:
    annotations:
      haproxy-haptic.org/auxiliary-set-id: content-sha256:457a00740c157b171b5687c5131f3defec96dd34543a2ebdecb0a44423c1acf3
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
      haproxy-haptic.org/template-config: web
    name: web-haproxycfg-retained-e47bc2ea16ee66f7ee5a2a8e53569c5b742bc8470afa2383fccbdd95875b7882
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 10000000-0000-4000-8000-00000000000b
  spec:
    checksum: 2df82c0a376ab751
    content: |
      global
          log-tag never-shown

      backend app
          balance roundrobin
          # shop.example app
          server s1 192.0.2.10:8080
    path: /etc/haproxy/haproxy.cfg
    retainedPlan: KLUv/WSdBmUhAHpMKA8l8ASsB3gxF7p8iUiQRBQUgV3P7CaC3253mwU8/e5zIJvIJrIqAeoA6gDpAJTHzAZMw+DNZZhi9DyaoiYbtg0V9NFzy11gXqOwQz8rUZBWqs2nnr+rwxQs7748CxTlolIARQYKrogPGVOWpFknX9cG32/rFJ6EjHhqmnieBE9G5q6CscgWyCduBM4u3g1liGWpGnExA9s3YmkfpXgbYdjIIBmUG5GCG2reAdoDCKZi8LfwtgKvQ6TDQhJppCPXJWEZWk76w3UbaIWim+rMJ8SizOBW3UXG3CRtXdaoEpVjgkzV54auC2Wd6ho2EoNXyWK05vQRSGl8tfAYrKKUXPjhUvD2mCV9n56iDsK0n5YtiCXVZ18IBAxG48zBoWs9GYYPcHBop64hDYcVl+9mnYOoj5jzxa0iIT6gqks/6zorHbYS+Lr2qvk85dEpR8Ipna8NYMWCy/sAQipVIk7ECE4pCwcdNTaTVFhWo5OQpXsgCUWQhZjecCcJZcQ+sRCbn21hCRV1h5rLhlJANM6ZpkqzpdmmOQa2ou4i7zit6c2Q7zmkouOJJNgUOZ1HalliYSrQsnfculE8ximv700f5t3COzbwe2dSpKXTbifYdo5bm79esSIeVKAUJrSULouE8W1o6uGVXvW5Dm6scZ2apMc7+d9W4DJWX8AXDyldIee6i3os/6qXgQWAKsK97R8WRuX2GClV4di8JbBIw7uY1HGjWXi7p624VNUokc0u7DE844elEnKJk8Og4sRGxa70TFeYFsBKeLn7+0qfXSPvzFGSxkI2yUjDvBvbx5cgLUPYnZxKsAdCxWMJw7kfpMOT9xM3ptxY+hLuv6ZDlLarg3mYEbZDchhsf3ummFkUhxG51s6cQOISKxDhvkYw1jU5R9M9VO/w1NZcF5H0cRQZkpiwTUJSucyMt9hM2Vhqw2J8oPfGvr3IQGEYhsR1UfrjyZTH8uxhUqgizPkPp7SPzlHHi220jHnyrDGLBZYoQyEUGvLO4AM1ILSjEcrN6ERPU8giVChEB4I4Gp7cbKdxHgd0wC1CDSg2EEgo6I2IoEZzvyCWHaZbLNu9DAgooMMBqN7r952N/vsJvi9PyP90l2f4MKf36O4E++yofveArnLvMKded7rJ/zmBk6Fmp2o6UGDpGiXw36uc8V2jC2LhX3MbLX/KOpaBpWuUwH+vcsZ3jTLwq65dcyb8m1kQC/+aWwaWrlEC/73KGd81ysCvunbNmfBvZkEsG9WMZWD7U4+IZZOp5om0IWr13I5lgIBY4LNEdbUQCIBY/A8DJABLQVgYGaJ6UF8C8E3ogHMeuAEtgg8ejBoAYYUMOAsMZ0O5OBgPksqAYRoD/CKGC6QfNIwMnCZEwtQL+AUMF0Rn8IMESmN+sEAD/BqGR9ACHCbBUQM8DCdSEEQyVMKZXJY=
  status:
    auxiliaryFiles:
      crtListFiles:
      - kind: HAProxyCRTListFile
        name: haproxy-crtlist-list-fb7d21613e70-content-80512ceb3a5858ef570deeca65b00fb33d5a340cceeb0cafc76840974a57ce47-retained
        namespace: edge
      generalFiles:
      - kind: HAProxyGeneralFile
        name: haproxy-file-503-8e803a927f5e-content-ae29987f25d408df918529706cdec1075f10831760bffd436be1e3402515912c-retained
        namespace: edge
      - kind: HAProxyGeneralFile
        name: haproxy-file-upstream-ca-a47ac2669f3b-content-651c176d521bac78d90b1198d0b7acf13a01bf5547db8e3813893124d3588653-retained
        namespace: edge
      mapFiles:
      - kind: HAProxyMapFile
        name: haproxy-map-hosts-79fbe5ff6701-content-3e427c9ca925c7d2ab14df2c0d0ff5e1611653e345492f83562da264cad2e7d1-retained
        namespace: edge
      - kind: HAProxyMapFile
        name: haproxy-map-none-c5cc1563d1c8-content-0e72d4925366ba942b0e74c0edb2656136a096b9added962aaa4458e9158777e-retained
        namespace: edge
      setID: content-sha256:457a00740c157b171b5687c5131f3defec96dd34543a2ebdecb0a44423c1acf3
      sslCaFiles:
      - kind: Secret
        name: haproxy-ca-clients-da719a1830af-content-6e71f45862360b70b029c97071f3b73f02c32ed50b620a619b2e0f6a20c788cd-retained
        namespace: edge
      sslCertificates:
      - kind: Secret
        name: haproxy-cert-shop-example-e6473b75635f-content-e7667c853ac6f34e34cb5bf04270bcb85e78fa3fba969048d2cf4205571b9bae-retained
        namespace: edge
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyCfg
  metadata:
    annotations:
      haproxy-haptic.org/auxiliary-set-id: content-sha256:c028f64beb680e50bf714e5fe230f0ca6a9e59c1771a3548343c0f9e1d69e233
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
      haproxy-haptic.org/template-config: web
    name: web-haproxycfg-retained-37e5e01027d5703fba9b8a4c9036f337f3dff91ec9c398e4377910f3bca9e8ca
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 10000000-0000-4000-8000-00000000000a
  spec:
    checksum: 376833cb73ce947c
    content: |
      global
          log-tag never-shown

      backend app
          balance roundrobin
          # old.example app
          server s1 192.0.2.10:8080
    path: /etc/haproxy/haproxy.cfg
    retainedPlan: KLUv/WSZBlUhADpMIA8k8ASsB+gUtOEIuhrxnIhiCbld7MxyOjkxC8CMms6BbCKbyKoE6QDrAOcA0Nk2wN1gxNPi+rL/biqGtUYaXHDkHAVCvA0dda/FSOMiYoxaY5i0LdfcQiBlKiwlEm5F0+DSET9s+gkqh0hhKXcqCKS0G3HlJP/nQvt6DVwCRVAP8hDJ+GYxKfbbBB4Zk3hTNjByXn2y8eP6D8dqOjkHQjSGW0UCFfROdEFIdKRY4hVYCaHK5JDpb8WuXw/Qc5Y5Cd+B3GrouIjJfzwEGoMxVtN9HxRXulBAmnVejHTUQsxBZM45inm962UE5nmYET9Vjuhk21+YqnpqLfWc9pnZutCyc5gVhuMFfQ+GEia4pbCwWW0XAgHmBqVjuz2WeWiiAhN47uKlEE2WfCfFxnEfHolMM4doJQWa1mzqaDFgRLoh9hpQycai+1EHwjac8A2JfwJ9etN4KkOBKoQheWNDQ0I39nsmHtAT9HEZFhNvrGCMFFSi05ECB64oMmmPPPuqCT9S17cTWOSoqql+JdSppf+Ad0kyapkUjrBAF4nDpGW0dmoGGuEm6L5bcXycJzyu5hk/BHSEHRdRmwlhfuKBdVkWOagdlE2QU9nf9BMTTS5MqmUhVcB4BIh9q8Z8DQ7F/CjIN1fKbOwJ+L2fxhjL4Nr5xS0lxBCnx0Yc6BbuLGMBOpuod/MyWLp1W5b7fSFGGfVhbMrM9ZohYlwD3WXxn5peh04O3lEvgWJwPM/YZRzN41lXHNr5qETlU6SG8yF/77ybE1booq9EMRI2hURVOOk//V2+iVy5Mzha2q04G/TwL80IrdvV02PfbGaSkRcfD5DxhLn4RYighMCXRLGxnxexbGI+xgcbWXS30+qmDo2AuR8oQb2q4RBoQhF5kkqCcY0Gkw5RNqjbVFm9LS3DIdMuRxh5kgqCEDtOQXCceR0DkWJ19Nvo0BR5LsGV8Y40VKSzect8G+LYt6iAIm0xCbYwQk0N4/uUBRbCQyCr5pkeyqGkhzIbc9JmNBEayIlADyVNjya12WSCjkyOFFWRriKQNDkQVEVRNTUFKSLk3ZfCUmq2jKCUchkIKJD1gDWXru/tK/nvAfiOqlH3bImqGmLU3teyBVCq7Zp/OaDluz+Mmt2SLU/vN4CniQgly9lBgaXNK4DuO99Mb/O6FJbts1euqGdfcBksbV4BdN/5ZnqbVwb+3G3zZrQvmaWwbJ+9ZbC0eQXQfeeb6W1eGfhzt82b0b5klsJSrnmxDMquZrOwlCebt4HtIpmrJbgMnMICq+iaEQuBAIWl+yQAS0FYGBmielBfAvBN6IBzHrgBLYIPHowaAGGFDDgLDGdDuTgYD5LKgGEaA/wihgukHzSMDJwmRMLUC/gFDBdEZ/CDBEpjvgfQAL+G4RG0AIdJcNQAD8OJEgSRDBUQZMgs
  status:
    auxiliaryFiles:
      crtListFiles:
      - kind: HAProxyCRTListFile
        name: haproxy-crtlist-list-fb7d21613e70-content-80512ceb3a5858ef570deeca65b00fb33d5a340cceeb0cafc76840974a57ce47-retained
        namespace: edge
      generalFiles:
      - kind: HAProxyGeneralFile
        name: haproxy-file-503-8e803a927f5e-content-ae29987f25d408df918529706cdec1075f10831760bffd436be1e3402515912c-retained
        namespace: edge
      - kind: HAProxyGeneralFile
        name: haproxy-file-upstream-ca-a47ac2669f3b-content-651c176d521bac78d90b1198d0b7acf13a01bf5547db8e3813893124d3588653-retained
        namespace: edge
      mapFiles:
      - kind: HAProxyMapFile
        name: haproxy-map-hosts-79fbe5ff6701-content-8fed875d282e357f78c40c295d488908be1f3cfd944828489591fe5a2c00e479-retained
        namespace: edge
      - kind: HAProxyMapFile
        name: haproxy-map-none-c5cc1563d1c8-content-0e72d4925366ba942b0e74c0edb2656136a096b9added962aaa4458e9158777e-retained
        namespace: edge
      setID: content-sha256:c028f64beb680e50bf714e5fe230f0ca6a9e59c1771a3548343c0f9e1d69e233
      sslCaFiles:
      - kind: Secret
        name: haproxy-ca-clients-da719a1830af-content-6e71f45862360b70b029c97071f3b73f02c32ed50b620a619b2e0f6a20c788cd-retained
        namespace: edge
      sslCertificates:
      - kind: Secret
        name: haproxy-cert-shop-example-e6473b75635f-content-e7667c853ac6f34e34cb5bf04270bcb85e78fa3fba969048d2cf4205571b9bae-retained
        namespace: edge
    deployedToPods:
    - appliedPlanID: 8daac3eff07b5ea0
      checksum: 376833cb73ce947c
      mode: reload
      podName: proxy-0
      podRuntimeID: containerd://1
      podUID: pod-uid
      runningPlanID: 8daac3eff07b5ea0
      workerOpsPlanID: 8daac3eff07b5ea0
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyMapFile
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
    name: haproxy-map-hosts-79fbe5ff6701-content-8fed875d282e357f78c40c295d488908be1f3cfd944828489591fe5a2c00e479-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000001
  spec:
    checksum: sha256:38bce5716045b4c4b2867a06d4743205df39197cda384d30b4b626c863b5713a
    entries: |
      moved.example app
    mapName: hosts.map
    path: /etc/haproxy/maps/hosts.map
  status: {}
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyMapFile
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
    name: haproxy-map-none-c5cc1563d1c8-content-0e72d4925366ba942b0e74c0edb2656136a096b9added962aaa4458e9158777e-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000002
  spec:
    checksum: sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
    empty: true
    mapName: none.map
    path: /etc/haproxy/maps/none.map
  status: {}
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyMapFile
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
    name: haproxy-map-hosts-79fbe5ff6701-content-3e427c9ca925c7d2ab14df2c0d0ff5e1611653e345492f83562da264cad2e7d1-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000009
  spec:
    checksum: sha256:a90112d9feaf8d507135668d2ffdaf0c973fc0e31e1116483b17cf00ac15ff11
    entries: |
      shop.example app
    mapName: hosts.map
    path: /etc/haproxy/maps/hosts.map
  status: {}
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyGeneralFile
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
    name: haproxy-file-503-8e803a927f5e-content-ae29987f25d408df918529706cdec1075f10831760bffd436be1e3402515912c-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000003
  spec:
    checksum: sha256:0a83ace35c0267ab3b51eeb81d2fcfe01420036744eb6a1a3bc777c4cbb978c7
    content: "HTTP/1.0 503 Service Unavailable\r\n\r\n"
    fileName: 503.http
    path: /etc/haproxy/general/503.http
  status: {}
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyGeneralFile
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
    name: haproxy-file-upstream-ca-a47ac2669f3b-content-651c176d521bac78d90b1198d0b7acf13a01bf5547db8e3813893124d3588653-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000007
  spec:
    caFile: true
    checksum: sha256:5340262d078be7e6e9318758219ad2474e6f71a677411afbc6594e8ca6c85c17
    content: |
      -----BEGIN CERTIFICATE-----
      Z2VuZXJhbA==
      -----END CERTIFICATE-----
    fileName: upstream_ca.pem
    path: /etc/haproxy/general/upstream_ca.pem
  status: {}
- apiVersion: haproxy-haptic.org/v1alpha1
  kind: HAProxyCRTListFile
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
    name: haproxy-crtlist-list-fb7d21613e70-content-80512ceb3a5858ef570deeca65b00fb33d5a340cceeb0cafc76840974a57ce47-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000006
  spec:
    checksum: sha256:601787f20b49336ffdf83b48ca47e62e77176e563e0fc371b6110083d722ceb0
    compressed: true
    entries: KLUv/WS4CcUBANQCc3NsL3Nob3BfZXhhbXBsZS5wZW0gW2FscG4gaDJdIHNob3AuCiMgZmlsbGVyAgCBYvGH7s4neonk3Q==
    listName: list.txt
    path: /etc/haproxy/ssl/list.txt
  status: {}
- apiVersion: v1
  data:
    certificate: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCmJtOTBMV0V0YTJWNUxXSjFkQzFyWlhCMExXeHBhMlV0YjI1bAotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
    path: L2V0Yy9oYXByb3h5L3NzbC9zaG9wX2V4YW1wbGUucGVt
  kind: Secret
  metadata:
    annotations:
      haproxy-haptic.org/auxiliary-path: /etc/haproxy/ssl/shop_example.pem
      haproxy-haptic.org/checksum: sha256:a3359ca42968a2d5c963002e86b9f836302aa84bd65bd27ea2e71dc1a4f856e0
      haproxy-haptic.org/compressed: "false"
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
      haproxy-haptic.org/type: ssl-certificate
    name: haproxy-cert-shop-example-e6473b75635f-content-e7667c853ac6f34e34cb5bf04270bcb85e78fa3fba969048d2cf4205571b9bae-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000004
  type: Opaque
- apiVersion: v1
  data:
    ca: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tClkyeHBaVzUwY3c9PQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
    path: L2V0Yy9oYXByb3h5L3NzbC9jbGllbnRzLnBlbQ==
  kind: Secret
  metadata:
    annotations:
      haproxy-haptic.org/auxiliary-path: /etc/haproxy/ssl/clients.pem
      haproxy-haptic.org/checksum: sha256:4036a239bee9d276fc4a48c860a6139bfde294fb9fdedda7c5456b2a99b4ca12
      haproxy-haptic.org/compressed: "false"
    creationTimestamp: "2026-03-01T12:00:00Z"
    labels:
      haproxy-haptic.org/retained-for: 10000000-0000-4000-8000-000000000001
      haproxy-haptic.org/type: ssl-ca
    name: haproxy-ca-clients-da719a1830af-content-6e71f45862360b70b029c97071f3b73f02c32ed50b620a619b2e0f6a20c788cd-retained
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    resourceVersion: "7"
    uid: 20000000-0000-4000-8000-000000000005
  type: Opaque
- apiVersion: coordination.k8s.io/v1
  kind: Lease
  metadata:
    annotations:
      haproxy-haptic.org/leader-template: 10000000-0000-4000-8000-000000000001/web
      haptic.io/leader-epoch: "3"
    creationTimestamp: "2026-03-01T12:00:00Z"
    name: web-leader
    namespace: edge
    resourceVersion: "7"
    uid: 10000000-0000-4000-8000-00000000000e
  spec:
    acquireTime: "2026-03-01T13:00:00.000000Z"
    holderIdentity: controller-1
    leaseTransitions: 2
- apiVersion: coordination.k8s.io/v1
  kind: Lease
  metadata:
    annotations:
      haproxy-haptic.org/deployment-intent: '{"uid":"10000000-0000-4000-8000-000000000001","epoch":3,"claim":"CLAIM","planID":"afba957f66e2ea50","checksum":"2df82c0a376ab751","holder":"controller-1","history":[["afba957f66e2ea50","2df82c0a376ab751","2026-03-01T12:00:00Z","2026-03-01T12:00:00Z",3,0,""],["8daac3eff07b5ea0","376833cb73ce947c","2026-03-01T11:00:00Z","2026-03-01T11:59:00Z",2,0,""],["dab11d4e1e25f968","818464325855b5b6","2026-02-28T11:00:00Z","2026-02-28T12:00:00Z",2,2,""]]}'
    creationTimestamp: "2026-03-01T12:00:00Z"
    name: web-retained-state
    namespace: edge
    ownerReferences:
    - apiVersion: haproxy-haptic.org/v1alpha1
      controller: true
      kind: HAProxyTemplateConfig
      name: web
      uid: 10000000-0000-4000-8000-000000000001
    uid: 10000000-0000-4000-8000-00000000000d
  spec: {}
- apiVersion: v1
  kind: ConfigMap
  metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    name: unrelated
    namespace: edge
    resourceVersion: "7"
    uid: x
kind: List
metadata:
  resourceVersion: ""
