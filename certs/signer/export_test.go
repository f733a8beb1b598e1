package signer

var Draft = draft
