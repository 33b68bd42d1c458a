databaseChangeLog:
  - changeSet:
      id: tables
      author: shop
      changes:
        - createTable:
            tableName: customers
            columns:
              - column: {name: id, type: int, autoIncrement: true, constraints: {primaryKey: true}}
              - column: {name: email, type: varchar(100), constraints: {nullable: false}}
        - createTable:
            tableName: orders
            columns:
              - column: {name: id, type: int, autoIncrement: true, constraints: {primaryKey: true}}
              - column: {name: customer, type: int, constraints: {nullable: false}}
              - column: {name: note, type: varchar(50)}
              - column: {name: legacy, type: int, defaultValueNumeric: 0, constraints: {nullable: false}}
              - column: {name: hits, type: int, defaultValueNumeric: 0, constraints: {nullable: false}}
  - changeSet:
      id: later
      author: shop
      changes:
        - addColumn: {tableName: orders, columns: [{column: {name: total, type: "decimal(10, 2)"}}]}
        - createIndex: {tableName: orders, indexName: orders_customer, columns: [{column: {name: customer}}]}
        - modifyDataType: {tableName: orders, columnName: note, newDataType: varchar(300)}
        - addNotNullConstraint: {tableName: orders, columnName: total, columnDataType: "decimal(10, 2)", defaultNullValue: "0"}
  - changeSet:
      id: drop
      author: shop
      changes:
        - renameColumn: {tableName: customers, oldColumnName: email, newColumnName: address, columnDataType: varchar(100)}
        - dropColumn: {tableName: orders, columnName: legacy}
