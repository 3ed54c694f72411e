image: { repository: example.com/squall }
auth: { secret: squall }
mode: cluster
