-- A table of :partitions partitions. It has two levels, because PostgreSQL creates those faster.
CREATE TABLE events (day int, id bigserial, at timestamptz DEFAULT now(), kind int, who int, note varchar(50),
                     PRIMARY KEY (day, id)) PARTITION BY RANGE (day);
SELECT format('CREATE TABLE events_g%s PARTITION OF events FOR VALUES FROM (%s) TO (%s) PARTITION BY RANGE (day)',
              g, g * 100, g * 100 + 100)
FROM generate_series(0, :partitions / 100 - 1) g \gexec
SELECT format('CREATE TABLE events_%s PARTITION OF events_g%s FOR VALUES FROM (%1$s) TO (%3$s)', d, d / 100, d + 1)
FROM generate_series(0, :partitions - 1) d \gexec
