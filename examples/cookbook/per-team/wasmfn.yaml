abi: 2
name: recipe
