x-app: &app
  build: .
  environment:
    REDIS_URL: redis://:${REDIS_PASSWORD:-example}@queue:6379/0
    DATABASE_URL: postgresql://shop:example@db/shop
  depends_on:
    db:
      condition: service_healthy
    queue:
      condition: service_started

services:
  web:
    <<: *app
    ports: ["127.0.0.1:8000:8000"]

  worker:
    <<: *app
    command: python3 worker.py
    restart: unless-stopped

  test:
    build: .
    command: python3 customer.py
    depends_on: [web]

  queue:
    image: redis:8
    command: redis-server --requirepass ${REDIS_PASSWORD:-example} --appendonly yes --appendfsync always

  db:
    image: postgres:15
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: example
    volumes:
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql
    healthcheck:
      test: pg_isready -h 127.0.0.1
      interval: 1s
      retries: 30
