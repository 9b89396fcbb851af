# Three nodes as a StatefulSet. Set `image` before you apply this file.
apiVersion: v1
kind: Service
metadata: {name: masterless}
spec:
  clusterIP: None
  # A pod isn't ready until it reaches its peers, so their names must resolve before that.
  publishNotReadyAddresses: true
  selector: {app: masterless}
  ports:
    - {name: gossip, port: 7400, protocol: UDP}
    - {name: link, port: 7400}
    - {name: http, port: 7500}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: masterless}
spec:
  serviceName: masterless
  replicas: 3
  # A pod isn't ready until it reaches its peers, so OrderedReady would never start the second pod.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {matchLabels: {app: masterless}}
  template:
    metadata: {labels: {app: masterless}}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}
      containers:
        - name: node
          image: registry.example/masterless:0.17.0
          # The loop holds the container while /pod/hold exists, so that you can work on its volume.
          # The hold ends when you delete the file or the pod. It also keeps a node that has left from
          # joining again before you scale down. Kubernetes retains that pod's volume, on which the
          # node starts empty after a later scale-up.
          #
          # Keep the names of the pods in --join. The name of the service resolves only to the pods
          # that exist, so an empty node wouldn't wait for the other pods.
          command:
            - sh
            - -c
            - |
              trap 'exit 0' TERM
              while [ -e /pod/hold ]; do touch /pod/held; sleep 1; done
              rm -f /pod/held
              exec masterless node --name $POD_NAME --data /data --profile lan \
                --gossip 0.0.0.0:7400 --http 0.0.0.0:7500 \
                --advertise $POD_NAME.masterless:7400 --log /dev/stderr \
                --join masterless-0.masterless:7400 masterless-1.masterless:7400 \
                  masterless-2.masterless:7400
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MASTERLESS_SECRET_FILE, value: /etc/masterless/secret}
            - {name: MASTERLESS_TOKEN_FILE, value: /etc/masterless/tokens}
          # This probe allows an hour for a start or a hold.
          startupProbe:
            httpGet: {path: /healthz, port: 7500}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /healthz, port: 7500}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/healthz?ready=1", port: 7500}
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: access, mountPath: /etc/masterless}
            - {name: pod, mountPath: /pod}
      volumes:
        - {name: pod, emptyDir: {}}
        - {name: access, secret: {secretName: masterless, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: masterless}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: masterless}}
