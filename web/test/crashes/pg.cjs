// Logs in to PostgreSQL with a wrong password.
const { Client } = require('pg')
console.log('connecting to the database')
new Client({ host: '127.0.0.1', port: process.env.DATABASE_PORT, user: 'shop', password: 'wrong', database: 'postgres' }).connect()
