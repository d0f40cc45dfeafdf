replicaCount: 5
recover: { enabled: true, pod: 1, from: [4], acceptDataLoss: true }
settings: { backup: none }
