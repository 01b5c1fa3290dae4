// Package appfile reads app files, in HCL or JSON, into validated apps. Errors name the file and line.
//
// Each block of the file is a struct with hcl tags and a function that converts it to its domain type.
// environments.go applies an environment's overrides to its app block.
package appfile
