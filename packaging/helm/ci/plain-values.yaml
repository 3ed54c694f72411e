image: { repository: example.com/squall }
auth: { secret: squall }
mode: cluster
nodes: 3
