package feature

// UsersWithSwitch lets the last command of a restore also change tokens and policies.
const UsersWithSwitch = Level5
