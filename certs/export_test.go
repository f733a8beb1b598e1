package certs

const (
	MaxLine = maxLine
)
