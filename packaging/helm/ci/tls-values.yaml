image: { repository: example.com/squall }
auth: { secret: squall }
tls: { secret: squall-tls, clientCertificates: true }
mode: cluster
nodes: 6
