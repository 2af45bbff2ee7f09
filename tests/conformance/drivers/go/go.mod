module driver

go 1.24

require tenure.invalid/tenure.git/adapters/clients/go v0.0.0

replace tenure.invalid/tenure.git/adapters/clients/go => ../../../../adapters/clients/go
