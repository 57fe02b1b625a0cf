module highwater/tests/raw

go 1.26.0
