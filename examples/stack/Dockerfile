FROM python:3.12-slim
RUN pip install flask gunicorn "psycopg[binary]" redis
WORKDIR /app
COPY . .
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "web:app"]
