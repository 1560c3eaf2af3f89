// The compiler accepts functions without a body, such as those of linked.go, only in packages that have an assembly file.
