\set aid random(1, 100000)
SELECT bench_add(:aid);
