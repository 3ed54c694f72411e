CREATE TABLE shipments (order_id integer PRIMARY KEY);
