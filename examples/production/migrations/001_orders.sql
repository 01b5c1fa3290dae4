CREATE TABLE orders (
    id      bigserial PRIMARY KEY,
    price   integer NOT NULL,
    shipped boolean NOT NULL DEFAULT false
);
